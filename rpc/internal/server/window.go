package server

import (
	"context"
	"sync"

	"github.com/chordkv/chord/rpc/internal/frames"
)

// window bounds the calls of a stream that are under way, in number and in bytes. When it is full, the stream is not
// read, and flow control holds the caller back.
type window struct {
	*budget
	phase    admission // what happens to calls that come now
	calls    int       // under way
	bytes    int       // that they hold
	refusals int       // not sent yet
}

// budget is what the windows of a client of an encrypted ring have together: each may take half of what the others have
// left. So one that is not getting on does not stop the others. Any other stream has one of its own.
type budget struct {
	mu      sync.Mutex
	changed sync.Cond
	calls   int   // of all windows
	bytes   int   // the same
	load    *load // of all clients of the process; nil if it is none
}

// admission is what is to be done with a call.
type admission uint8

const (
	admitCall  admission = iota // execute it
	refuseCall                  // answer that the process is not ready
	ignoreCall                  // nothing: the end of the stream is the answer
)

// Bounds of a window that has no others beside it.
const (
	maxOpenCalls = 4096
	maxOpenBytes = 64 << 20
)

func newBudget(clients *load) *budget {
	b := &budget{load: clients}
	b.changed.L = &b.mu
	return b
}

func newWindow(b *budget) *window { return &window{budget: b} }

// full reports whether so many more have to wait. A budget of which nothing is used has room for any message, so that
// whoever waits does so for calls of its own client. The caller holds the lock.
func (w *window) full(calls, bytes int) bool {
	b := w.budget
	maxBytes := maxOpenBytes
	if b.load != nil {
		maxBytes = int(min(int64(maxBytes), b.load.limit/2)) // one client must not use the whole load
	}

	callShare := (2*maxOpenCalls - (b.calls - w.calls)) / 2
	byteShare := (2*maxBytes - (b.bytes - w.bytes)) / 2
	return b.calls > 0 && (w.calls+calls > callShare || w.bytes+bytes > byteShare)
}

// use counts calls that are under way, or are no longer. The caller holds the lock.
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
	w.load.take(ctx, bytes)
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
	if w.phase != admitCall {
		w.load.release(bytes)
	}
	return w.phase
}

// leave ends calls that entered together, or some of them: their answers have been sent.
func (w *window) leave(a admission, calls, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if a == refuseCall {
		w.refusals -= calls
	} else {
		w.use(-calls, -bytes)
		w.load.release(bytes)
	}
	w.changed.Broadcast()
}

// close refuses all further calls, waits until those that have begun are answered, and then ignores what comes, so that
// the stream can end.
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
