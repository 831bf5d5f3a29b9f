package door

import (
	"time"

	"github.com/chordkv/chord/rpc/internal/rawio"
)

// Each run of a pipeline gets a new deadline, so a pipeline can take minutes. If its connection breaks meanwhile, the
// client may reconnect, wait for one timeout, and write the same keys again. The rest of the old pipeline must not
// overwrite them. If the client is gone, the timeout therefore runs from its last sign of life, and the connection then
// closes. Until then it serves its input, because a client may send commands without waiting for the replies. A connection that
// drains (see load.Pipeline) stays open instead, and gets new timeouts again if the client returns.
//
// The end of the input proves nothing, because the client may have closed only its sending side. The replies show the
// difference: a closed socket answers them with a reset, and behind a partition, nothing acknowledges them.

const (
	// maxSilence is how long a pipeline continues while the client's machine acknowledges no reply. It is half of the
	// second by which a write may begin after its timeout.
	maxSilence = 500 * time.Millisecond
	// enoughAcked is how much of a large reply the client must acknowledge. A thin link carries it within any timeout.
	enoughAcked = 16 << 10
	// silencePoll is the interval at which a connection then first looks for an acknowledgment.
	silencePoll = 2 * time.Millisecond
)

// checkClient sets c.abandoned if the client is gone. It must precede renewDeadline, unless the input has just arrived.
// It blocks while the client's machine is silent. needed is Run.NeedsClient.
func (c *conn) checkClient(needed bool) {
	if !needed {
		c.abandoned = false
		return
	}
	now, failed := time.Now(), c.replies.failed()
	if c.abandoned && c.admission.Drains && !failed {
		if peer := rawio.PeerOf(c.descriptor()); !peer.Reset && peer.Acked > c.acked { // a partition has healed
			c.abandoned, c.heard = false, now
		}
	}
	if c.late.begun && !c.abandoned { // the age of a backlog limits its writes, except for those that must not be lost
		c.heard = now
		return
	}
	silence := maxSilence
	if c.throttled { // the wait for admission needs the rest
		silence /= 4
	}
	if c.abandoned || !failed && now.Sub(c.heard) <= silence {
		return
	}
	peer := rawio.PeerOf(c.descriptor())
	doubted := c.doubted
	c.doubted, c.acked = false, peer.Acked
	if !doubted { // a closed socket that has unsent commands keeps sending packets until it receives a reply
		c.heard = now.Add(-peer.Silence)
	}
	switch {
	case peer.Reset, failed && doubted:
		c.abandoned = true
	case failed:
		c.abandoned, c.heard = true, c.latest.began
	case peer.Silence > silence, doubted:
		c.abandoned = !c.awaitAck(min(peer.Written, peer.Acked+enoughAcked))
		if !c.abandoned {
			c.heard = time.Now()
		}
	}
}

// outlivedClient reports whether the client is gone and its last timeout has passed. The connection must then close,
// even without any input left. If a partition healed, it would give all new commands a deadline in the past.
func (c *conn) outlivedClient() bool {
	timeouts := &c.server.timeouts // the run's own deadline may be earlier; see late.go
	return c.abandoned && !c.admission.Drains && time.Since(c.heard) >= timeouts.Timeout-timeouts.Slack
}

// awaitAck reports whether the client acknowledges so many bytes within the timeout. Other packets do not count: when a
// partition heals, the first one may announce that the client closed the connection long ago.
func (c *conn) awaitAck(written uint64) bool {
	for began := time.Now(); ; {
		peer, waited := rawio.PeerOf(c.descriptor()), time.Since(began)
		switch {
		case peer.Reset, c.isClosed.Load():
			return false
		case !peer.Behind, peer.Acked >= written:
			return true
		case waited >= c.server.cfg.Timeout+maxSilence, c.closing() && waited >= lingerTimeout:
			return false
		}
		time.Sleep(min(silencePoll+waited/4, maxSilence/4))
	}
}
