package serve

import (
	"maps"
	"sync"
	"time"
)

const (
	// busyFor is how long an owner counts as busy after a batch with several writes. A client that sends one write at a
	// time never makes it busy.
	busyFor = 100 * time.Millisecond
	// A peer gets its message at once if maxSpares messages are held for it, or if one has been held for spareAge. The
	// transport would soon send them anyway, and now they can help to commit a batch.
	maxSpares = 7
	spareAge  = 35 * time.Millisecond
	// measureEvery is how often a peer gets a message at once in any case, to show whether it has become faster.
	measureEvery = 250 * time.Millisecond
	// forgetPeerAfter is the time without a message after which a peer's state may be dropped.
	forgetPeerAfter = time.Minute
)

// pacing is what an owner knows about its load and the speed of its replicas; see spare.go.
type pacing struct {
	mu    sync.Mutex
	busy  time.Time            // of the last batch with several writes
	peers map[string]*peerPace // by address
}

// peerPace is the part of pacing that concerns one peer. Its latencies include the peer's sync.
type peerPace struct {
	// floor follows a shorter latency at once and a longer one slowly. It reflects the peer's distance and disk, whereas
	// mean also includes the queues of a loaded machine. Both are 0 before the first response.
	floor, mean time.Duration
	failing     bool      // the peer was late or has returned an error, and has not acknowledged anything since
	chosen      time.Time // when it last got a message at once
	spares      int       // messages that the transport is holding
	heldSince   time.Time // the first of those
}

// assess reports whether the owner is busy. If so, it sets the latency of each message, and marks those that may wait.
func (p *pacing) assess(others []*exchange, several bool, now time.Time) (busy bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if several {
		p.busy = now
	}
	if now.Sub(p.busy).Abs() >= busyFor {
		return false
	}
	for _, to := range others {
		peer := p.peer(to.member.Addr, now)
		overdue := peer.spares >= maxSpares || peer.spares > 0 && now.Sub(peer.heldSince) >= spareAge
		measured := peer.floor > 0 && now.Sub(peer.chosen).Abs() < measureEvery
		to.peer, to.floor, to.mean, to.held = peer, peer.floor, peer.mean, measured && !overdue
		if peer.failing || peer.floor == 0 {
			to.floor, to.mean = unreliable, unreliable
		}
	}
	return true
}

// peer returns the state of a peer, which it creates if necessary. The caller holds the lock.
func (p *pacing) peer(addr string, now time.Time) *peerPace {
	if known := p.peers[addr]; known != nil {
		return known
	}
	if p.peers == nil {
		p.peers = make(map[string]*peerPace)
	}
	maps.DeleteFunc(p.peers, func(_ string, old *peerPace) bool { return now.Sub(old.chosen) >= forgetPeerAfter })
	p.peers[addr] = &peerPace{chosen: now}
	return p.peers[addr]
}

// noteSent records which messages are held. It returns the longest mean latency of the peers that the batch needs.
func (p *pacing) noteSent(others []*exchange, now time.Time) (usual time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, to := range others {
		peer := to.peer
		if to.held {
			if peer.spares == 0 {
				peer.heldSince = now
			}
			peer.spares++
			continue
		}
		peer.chosen, peer.spares = now, 0 // the message takes the held ones along
		if to.needed {
			usual = max(usual, peer.mean)
		}
	}
	return usual
}

// noteResponse records the response to a message of a batch that began at the given time.
func (p *pacing) noteResponse(from *exchange, failed bool, began, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	peer, took := from.peer, max(now.Sub(began), 1)
	from.answered, peer.failing = true, failed
	switch {
	case from.held && !began.Before(peer.heldSince):
		peer.spares = 0 // the transport has sent them for a reason of its own
	case from.held || failed: // the time says nothing about the peer's speed
	case peer.floor == 0:
		peer.floor, peer.mean = took, took
	default:
		peer.floor = min(took, peer.floor+(took-peer.floor)/16)
		peer.mean += (took - peer.mean) / 8
	}
}

// noteLate marks the peers that a batch relies on, but that have not responded. It reports whether there are any.
func (p *pacing) noteLate(others []*exchange) (late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, to := range others {
		if to.needed && !to.answered {
			to.peer.failing, late = true, true
		}
	}
	return late
}
