package server

import (
	"context"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
)

// maxLoad is what the calls of all clients of a process hold by default.
const maxLoad = 1 << 30

// load is the bytes of the calls of clients that a process carries out at a time. Further ones wait in line. What other
// processes send does not count: it is bound by what their own clients may do, and those of two processes must not wait
// for each other.
type load struct {
	limit    int64
	capacity *semaphore.Weighted
	waiting  atomic.Int64 // bytes of single calls
}

// newLoad returns the load of a process that is to have so many bytes, but has room for two messages in any case.
func newLoad(limit, longestMessage int) *load {
	n := int64(max(limit, 2*longestMessage))
	return &load{limit: n, capacity: semaphore.NewWeighted(n)}
}

// take waits until there is capacity for a message of a stream. The stream is not read meanwhile.
func (l *load) take(ctx context.Context, bytes int) {
	if l == nil {
		return
	}

	acquired := l.capacity.TryAcquire(int64(bytes))
	if acquired {
		return
	}

	defer frames.Hold(ctx)()
	_ = l.capacity.Acquire(context.Background(), int64(bytes)) // calls in flight have deadlines, so this returns
}

func (l *load) release(bytes int) {
	if l != nil {
		l.capacity.Release(int64(bytes))
	}
}

// enter waits until there is room for a single call. A client may send any number of them without waiting, so that they
// are refused when too many wait.
func (l *load) enter(ctx context.Context, bytes int) error {
	acquired := l.capacity.TryAcquire(int64(bytes))
	if acquired {
		return nil
	}
	waiting := l.waiting.Add(int64(bytes))
	defer l.waiting.Add(-int64(bytes))
	if waiting > l.limit {
		return &access.Refusal{Text: fmt.Sprintf("this server is overloaded: its request queue is full (the limit is %d MiB); retry later", l.limit>>20), Err: access.ErrCrowded}
	}
	return l.capacity.Acquire(ctx, int64(bytes))
}
