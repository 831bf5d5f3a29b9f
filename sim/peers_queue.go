package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
)

// This file decides when the calls of peers_callbacks.go are sent. It follows rpc/internal/link/batcher_send.go, which
// cannot run in the simulator because it uses goroutines and the system clock. It differs in two ways: a call expires
// exactly at its deadline, and only exchanges share a message. Other calls that leave together are delayed and lost
// independently.

// pace says how long a call may wait for others; see link.Pace.
type pace uint8

const (
	paceLazy     pace = iota // waits for a more urgent call
	paceGathered             // waits while the previous calls of this pace have had no response
	paceAtOnce
)

// The limits of package link.
const (
	maxGathered = 32 << 10
	maxHold     = time.Millisecond
	maxLazy     = 96 << 10
	lazyHold    = 50 * time.Millisecond
)

// lane identifies one of the two streams to a peer. One carries forwarded operations, and the other carries records.
type lane struct {
	addr string
	ops  bool
}

func laneOf(m Method, addr string) lane { return lane{addr, m == MethodDo} }

// started is a call in the callback form.
type started struct {
	ctx   context.Context
	pace  pace
	bytes int
	run   func()      // sends the call, waits, and passes each outcome to Host.callBack
	fail  func(error) // the callback, for a call that is never sent
	queue *sendQueue  // nil if the call was not started

	// Only an exchange has the remaining fields.
	to     node.Member
	parts  []node.Part
	done   func([]node.PartAnswer)
	merged []*started // later exchanges in the same message
}

// sendQueues holds the queues of one server.
type sendQueues struct{ byLane map[lane]*sendQueue }

// sendQueue holds the calls of one lane that are not due yet. A host keeps it only while it has or awaits calls.
type sendQueue struct {
	h         *Host
	lane      lane
	calls     []*started
	bytes     int
	pace      pace       // the most urgent among calls
	stopTimer func()     // nil unless calls are held
	awaited   []*started // the last calls of paceGathered that left together, until one of them has an outcome
}

// startCall sends a call, or holds it. It never blocks, and never runs the callback itself.
func (h *Host) startCall(l lane, s *started) {
	if !h.Running() { // a deferred function of a task that is being unwound
		return
	}
	if s.ctx.Err() != nil || !h.mayCall(l.addr) {
		h.w.callbacks.NotStarted++
		h.launch(s)
		return
	}
	q := h.sendQueues.byLane[l]
	if q == nil {
		if h.sendQueues.byLane == nil {
			h.sendQueues.byLane = make(map[lane]*sendQueue)
		}
		q = &sendQueue{h: h, lane: l}
		h.sendQueues.byLane[l] = q
	}
	needsTimer := len(q.calls) == 0 || s.pace > q.pace
	s.queue = q
	q.calls, q.bytes, q.pace = append(q.calls, s), q.bytes+s.bytes, max(q.pace, s.pace)
	if q.due() {
		q.send()
		return
	}
	hold := maxHold
	if s.pace == paceLazy {
		hold = lazyHold
		h.w.callbacks.HeldLazy++
	} else {
		h.w.callbacks.HeldGathered++
	}
	if needsTimer {
		q.cancelTimer()
		q.stopTimer = hostRuntime{h}.AfterFunc(hold, func() {
			h.w.callbacks.Overdue++
			q.send()
		})
	}
}

// mayCall reports whether the host's server has a usable route to addr.
func (h *Host) mayCall(addr string) bool {
	if h.routes == nil {
		return true
	}
	_, usable := h.routes.path(addr)
	return usable
}

func (q *sendQueue) due() bool {
	switch q.pace {
	case paceLazy:
		return q.bytes >= maxLazy
	case paceGathered:
		return q.awaited == nil || q.bytes >= maxGathered
	}
	return true
}

func (q *sendQueue) cancelTimer() {
	if q.stopTimer != nil {
		q.stopTimer()
		q.stopTimer = nil
	}
}

// send sends all queued calls, whatever their pace.
func (q *sendQueue) send() {
	q.cancelTimer()
	var exchange *started
	var awaited []*started
	for _, s := range q.calls {
		if s.parts != nil {
			if exchange != nil && exchange.to == s.to && exchange.ctx == s.ctx {
				exchange.merged = append(exchange.merged, s)
				q.h.w.callbacks.Merged++
				continue
			}
			exchange = s
		}
		if s.pace == paceGathered {
			awaited = append(awaited, s)
			q.awaited = awaited
		}
		q.h.launch(s)
	}
	q.calls, q.bytes, q.pace = nil, 0, paceLazy
	if q.awaited == nil {
		delete(q.h.sendQueues.byLane, q.lane)
	}
}

// sendHeld sends the calls that the message of a blocking call takes along.
func (h *Host) sendHeld(m Method, addr string) {
	batched := m == MethodDo || m == MethodApply || m == MethodFetch
	if q := h.sendQueues.byLane[laneOf(m, addr)]; batched && q != nil {
		q.send()
	}
}

// launch starts the task that stands for the connection's goroutines during one call.
func (h *Host) launch(s *started) {
	h.Go(func() {
		ended := s.ctx.Err()
		if ended == nil {
			s.run()
			return
		}
		err := fmt.Errorf("%w: %w", node.ErrNotSent, ended)
		if errors.Is(ended, context.DeadlineExceeded) {
			err = fmt.Errorf("%w: %w", node.ErrUnreachable, err)
		}
		for _, s := range append([]*started{s}, s.merged...) {
			h.callBack(s, func() { s.fail(err) })
		}
	})
}

// callBack runs the callback for an outcome of s, and sends the calls that have waited for that outcome.
func (h *Host) callBack(s *started, callback func()) {
	if q := s.queue; q != nil && slices.Contains(q.awaited, s) {
		q.awaited = nil
		if len(q.calls) == 0 || q.due() {
			q.send()
		}
	}
	t := h.w.current
	t.inCallback = true
	defer func() { t.inCallback = false }() // also if the task is unwound
	callback()
}
