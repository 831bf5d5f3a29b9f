package serve

import "sync/atomic"

// A server that divides a batch of writes among their owners usually owns some of the keys itself. Those local writes
// need one round trip less than the forwarded ones, so they have time to wait for writes from other servers, and to
// share their round. That saves messages and syncs.
//
// The loop holds local writes only if writes from other servers have usually arrived in time during the last few
// batches. It releases them at the first response to a forwarded operation or, if an owner hangs, at the next tick.

const (
	// minDivided is the number of operations from which a batch's local writes may be held.
	minDivided = 8
	// maxHeld is the number of queues above which a round is worth its messages.
	maxHeld = 12
	// The confidence rises when other writes arrive in time, and falls when none do.
	holdConfidence = 3
	maxConfidence  = 6
)

// hold is the part of the loop's state that concerns local writes. It changes only under the loop's lock.
type hold struct {
	forwarding atomic.Bool // since the last divided batch, neither a response nor another write has arrived
	confidence int
	held       int // the number of waiting queues that do not start a round
}

// beginForwarding records that a batch is about to be divided among this server and others.
func (l *loop) beginForwarding() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forwarding.Store(true)
}

// arrive is like add for the queues of new jobs. divided is true for the local part of a divided batch.
func (l *loop) arrive(ready []*queue, divided bool) loopAction {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, ready...)
	switch {
	case !l.forwarding.Load():
	case !divided || l.held > 0:
		l.forwarding.Store(false)
		l.confidence = min(l.confidence+1, maxConfidence)
		l.held = 0
	case l.confidence >= holdConfidence && len(ready) <= maxHeld:
		l.held = len(ready)
	}
	return l.decide(false)
}

// endForwarding records that a forwarded operation has got its response.
func (l *loop) endForwarding() loopAction {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.forwarding.Load() {
		return loopAction{}
	}
	l.forwarding.Store(false)
	l.confidence = max(l.confidence-1, 0)
	l.held = 0
	return l.decide(false)
}
