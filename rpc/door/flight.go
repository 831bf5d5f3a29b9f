package door

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/burst"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// flight tracks a batch of an event loop until its requests have been answered. It is the context of the batch.
//
// A write to a socket evicts the code that builds replies from the CPU's caches. When several requests are answered
// together, the flight therefore builds all their replies first, and then writes them together.
type flight struct {
	context.Context
	sent       time.Time
	unanswered atomic.Int32

	mu       sync.Mutex
	bursts   int     // that have begun and not ended
	answered []*conn // wait for the end of a burst
}

var _ burst.Receiver = (*flight)(nil)

// BeginBurst implements burst.Receiver.
func (f *flight) BeginBurst() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.bursts++
}

// EndBurst implements burst.Receiver. It does not wait for the end of other bursts.
func (f *flight) EndBurst() {
	f.mu.Lock()
	f.bursts--
	conns := f.answered
	f.answered = conns[len(conns):]
	f.mu.Unlock()
	f.finish(conns)
}

// complete ends the run of a connection whose request has been answered, now or at the end of the current burst.
func (f *flight) complete(c *conn) {
	f.mu.Lock()
	postponed := f.bursts > 0
	if postponed {
		f.answered = append(f.answered, c)
	}
	f.mu.Unlock()
	if !postponed {
		f.finish([]*conn{c})
	}
}

// finish sends the replies of connections. It clears the list, so that the flight keeps no connection alive.
func (f *flight) finish(conns []*conn) {
	if len(conns) == 0 {
		return
	}
	took := time.Since(f.sent)
	ready, replies := conns[:0], make([]*buffer, 0, maxGathered)
	for _, c := range conns {
		c.deferred.request.Load().pace.answered(took)
		if b := c.buildReplies(); b != nil {
			ready, replies = append(ready, c), append(replies, b)
		} else {
			c.resume()
		}
	}
	finishRuns(ready, replies)
	clear(conns)
}

// finishRuns is like conn.finishRun for several connections, but needs fewer system calls. The caller is the only user
// of these connections (see parking.go), so two calls never lock the same one.
func finishRuns(conns []*conn, buffers []*buffer) {
	outputs := make([]rawio.Output, 0, maxGathered)
	for i, c := range conns {
		r := &c.replies
		r.mu.Lock()
		outputs = append(outputs, rawio.Output{Bytes: buffers[i].bytes})
		if r.direct() {
			outputs[i].Socket = r.socket.raw // nil with TLS
		}
	}
	if len(outputs) > 1 { // sendRest writes a single reply
		rawio.WriteMany(outputs)
	}
	for i, c := range conns {
		c.replies.sendRest(buffers[i], outputs[i].Written)
		c.replies.mu.Unlock()
		c.passOn()
	}
}
