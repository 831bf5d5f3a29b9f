package door

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// A client gives up on a paused server, waits for one timeout, and writes the same keys elsewhere. Its commands are still
// in the socket when the server resumes. The timeout of that backlog (pauses.go) therefore starts at most maxSilence
// after it arrived. Only the age of its last command is known, so the others count as having arrived when the pause
// began. A command that is completed after the pause is not part of the backlog.
//
// If the client acknowledges a reply in time, it is still there and sees progress. The rest of the backlog then gets new
// timeouts, like any long pipeline. Which commands may run in spite of their age is decided by load.Pipeline.

// lateInput is the state of a connection's backlog.
type lateInput struct {
	noted   atomic.Pointer[backlog] // nil once the connection has taken it
	current *backlog                // nil unless its commands are being served
	begun   bool                    // a run has been given a part of current

	start time.Time // of the run's timeout, if that is backdated
	size  int64     // how much input the run may see; 0 means all

	// Offsets in the connection's input.
	consumed int64
	shown    int64 // the end of the latest run's input
	end      int64 // of current; under TLS, endOf cannot tell that once a later pause has been noted
}

// mayBeLate reports whether input that has been read before now may be part of a backlog. It does not block.
func (c *conn) mayBeLate(now time.Time) bool {
	// The order matters: a beat notes the backlogs before it ends the suspicion.
	return c.server.pauses.suspected(now) || c.late.noted.Load() != nil || c.late.current != nil
}

// dateRun must follow renewDeadline. If the input is a backlog, it limits the run to that, and may move its deadline.
func (c *conn) dateRun() {
	l := &c.late
	if c.mayBeLate(c.latest.began) {
		c.takeBacklog()
		c.sizeLateRun()
	}
	if l.current == nil {
		c.admission.Date(load.OnTime)
		return
	}
	age := load.Late
	if c.overdue(l.current) {
		age = load.Overdue
	}
	l.begun, l.start = true, l.current.first.Add(maxSilence)
	if backdated := c.admission.Date(age); backdated {
		c.backdate()
	}
}

// backdate gives the run the timeout of its backlog, unless it has an earlier one.
func (c *conn) backdate() {
	if deadline, _ := c.latest.ctx.Deadline(); c.late.start.Add(c.server.cfg.Timeout).Before(deadline) {
		c.startTimeout(c.late.start)
	}
}

func (c *conn) overdue(b *backlog) bool {
	return time.Since(b.first) >= maxSilence+c.server.cfg.Timeout
}

// takeBacklog makes the backlog of the latest pause the current one.
func (c *conn) takeBacklog() {
	c.server.pauses.notice(c.latest.began)
	l := &c.late
	noted := l.noted.Swap(nil)
	if noted == nil {
		return
	}
	b := *noted
	if l.current != nil && l.end > l.consumed { // some of the input is from an earlier pause
		b.first = l.current.first
	}
	l.current = &b
}

// sizeLateRun decides how much input the next run may see, or ends the backlog.
func (c *conn) sizeLateRun() {
	l, b := &c.late, c.late.current
	if b == nil {
		return
	}
	l.end = c.endOf(b)
	left, need := l.end-l.consumed, int64(max(c.need, 1))
	peer := rawio.PeerOf(c.descriptor())
	switch {
	case left < need && l.begun && peer.Reset: // what follows has waited in the client's closed socket
	case left < need, c.answeredInTime(b, peer):
		c.endBacklog()
	case left == need:
		b.first, l.size = b.last, left
	default: // without its last byte, the last command is left to a run of its own
		l.size = max(left-1, l.shown-l.consumed) // a session may have parsed all that it has been shown
	}
}

// answeredInTime reports whether the client has received a reply since the pause, within the backlog's timeout.
func (c *conn) answeredInTime(b *backlog, peer rawio.Peer) bool {
	return !peer.Reset && peer.Acked > b.written && !c.overdue(b)
}

// endOf returns the offset at which a backlog ends in the input of the session. Under TLS, that is the largest integer
// until all of the backlog has been decrypted.
func (c *conn) endOf(b *backlog) int64 {
	if c.transport == nil {
		return b.end
	}
	offsets := &c.transport.offsets
	if offsets.found < b.end && offsets.encrypted >= b.end {
		c.readAvailable() // shows whether TLS holds more records; if it fails, so does the next read
	}
	if offsets.found < b.end {
		return math.MaxInt64
	}
	return offsets.foundAt
}

// endBacklog gives the remaining input ordinary timeouts.
func (c *conn) endBacklog() {
	c.late.current, c.late.begun = nil, false
	c.admission.Date(load.OnTime)
}

// excusePauses follows a wait after which commands get a new timeout, such as that for a blocking command. If the wait
// has outlasted a pause, then the pause has not delayed the input.
func (c *conn) excusePauses() {
	l := &c.late
	if b := l.noted.Load(); b != nil && time.Since(b.noticed) > maxSilence {
		l.noted.CompareAndSwap(b, nil)
	}
	if b := l.current; b != nil && time.Since(b.noticed) > maxSilence && c.admission.Age() == load.Late {
		c.endBacklog()
	}
}

// runInput returns the input that the current run may see.
func (c *conn) runInput() []byte {
	in := c.waiting()
	if size := c.late.size; size > 0 && size < int64(len(in)) {
		return in[:size]
	}
	return in
}

// tlsOffsets translates one offset in the encrypted input of a connection to the decrypted input.
type tlsOffsets struct {
	wanted atomic.Int64

	// These fields belong to the reader.
	encrypted, decrypted int64 // bytes so far
	found, foundAt       int64 // the records in the first found bytes are among the first foundAt decrypted bytes
}

// noteRead records that TLS has asked for input, and has got n bytes. It asks only when it has no complete record left.
func (o *tlsOffsets) noteRead(n int) {
	if wanted := o.wanted.Load(); o.found < wanted && o.encrypted >= wanted {
		o.found, o.foundAt = wanted, o.decrypted
	}
	o.encrypted += int64(n)
}
