package server

import (
	"context"
	"sync"

	"github.com/chordkv/chord/rpc/internal/frames"
)

// window limits the number and total size of a stream's calls in flight. While the window is full, the stream is not
// read, and flow control blocks the caller.
type window struct {
	*budget
	phase    admission // how new calls are treated
	calls    int       // calls in flight
	bytes    int       // total size of the calls in flight
	refusals int       // refused calls whose replies have not been sent yet
}

// budget is shared by all windows of one client of an encrypted ring. Each window may use half of what the other
// windows have left, so a stream that is stuck cannot block the client's other streams. Any other stream has a budget
// of its own.
type budget struct {
	mu       sync.Mutex
	changed  sync.Cond
	calls    int           // calls in flight in all windows
	bytes    int           // their total size
	maxBytes int           // of a window that is the only one in the budget
	load     *requestBytes // shared by all clients; nil if the caller is a server
}

// admission is how a call must be treated.
type admission uint8

const (
	admitCall  admission = iota // execute it
	refuseCall                  // reply with node.ErrNotReady
	ignoreCall                  // send no reply, because the stream is about to end
)

// Limits of a window that is the only one in its budget.
const (
	maxOpenCalls = 4096
	maxOpenBytes = 64 << 20
)

func newBudget(clients *requestBytes) *budget {
	b := &budget{load: clients, maxBytes: maxOpenBytes}
	if clients != nil {
		b.maxBytes = clients.perCaller()
	}
	b.changed.L = &b.mu
	return b
}

// newReplicaWindow returns the window for the calls of an owner to this replica. The owner's load limit does not bound
// them, because the owner commits without its slowest replica. Their limit must therefore fit this server's memory.
func newReplicaWindow(clients *requestBytes) *window {
	b := newBudget(nil)
	b.maxBytes = clients.perCaller()
	return newWindow(b)
}

func newWindow(b *budget) *window { return &window{budget: b} }

// full reports whether a message with the given calls and bytes must wait. An unused budget accepts any message, so a
// message only ever waits here for calls of the same client. The caller holds the lock.
func (w *window) full(calls, bytes int) bool {
	b := w.budget
	callShare := (2*maxOpenCalls - (b.calls - w.calls)) / 2
	byteShare := (2*b.maxBytes - (b.bytes - w.bytes)) / 2
	return b.calls > 0 && (w.calls+calls > callShare || w.bytes+bytes > byteShare)
}

// busy reports whether any call is in flight.
func (w *window) busy() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls > 0
}

// use adds calls to the window and its budget. Negative numbers remove calls. The caller holds the lock.
func (w *window) use(calls, bytes int) {
	w.calls += calls
	w.bytes += bytes
	w.budget.calls += calls
	w.budget.bytes += bytes
}

// enter waits until the window can hold the calls of a message, and returns what to do with them. Unless they are
// ignored, each call must leave once it has been answered. A message must not have more than maxOpenCalls calls, or it
// would never fit beside others.
func (w *window) enter(ctx context.Context, calls, bytes int) admission {
	if w.load != nil {
		w.load.take(ctx, bytes)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for w.phase == admitCall && w.full(calls, bytes) {
		release := frames.Hold(ctx)
		w.changed.Wait()
		release()
	}
	switch w.phase {
	case admitCall:
		w.use(calls, bytes)
	case refuseCall:
		w.refusals += calls
	}
	if w.phase != admitCall && w.load != nil {
		w.load.release(bytes)
	}
	return w.phase
}

// leave removes calls whose replies have been sent. They must all have entered with admission a.
func (w *window) leave(a admission, calls, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a == refuseCall {
		w.refusals -= calls
	} else {
		w.use(-calls, -bytes)
		if w.load != nil {
			w.load.release(bytes)
		}
	}
	w.changed.Broadcast()
}

// close drains the window so that the stream can end. It refuses new calls until those in flight have been answered. It
// then ignores new calls, and waits until the refusals have been sent.
func (w *window) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.phase = refuseCall
	w.changed.Broadcast()
	for w.calls > 0 {
		w.changed.Wait()
	}
	w.phase = ignoreCall
	for w.refusals > 0 {
		w.changed.Wait()
	}
}
