package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
)

// maxLoad is the default of ServerOptions.MaxLoad.
const maxLoad = 1 << 30

// requestBytes limits the total bytes of the client requests that a server is executing. Further requests wait in line.
//
// Requests from other servers do not count. The load limits of those servers already bound them, and two overloaded
// servers could otherwise each wait for the other.
type requestBytes struct {
	limit    int64
	capacity *semaphore.Weighted
	waiting  atomic.Int64              // total size of the unary RPCs that are waiting
	unary    atomic.Int64              // total size of the unary RPCs that have capacity
	stalled  atomic.Int64              // streams that are not read for lack of capacity
	resumed  atomic.Pointer[time.Time] // when the last of them got its capacity
}

// minLoad leaves room for several full batches.
const minLoad = 7 << 20

// newLoad returns a requestBytes with the given limit.
func newLoad(limit int) *requestBytes {
	return &requestBytes{limit: int64(limit), capacity: semaphore.NewWeighted(int64(limit))}
}

// perCaller returns how many bytes one caller may have in flight. One client must not use the whole load.
func (l *requestBytes) perCaller() int { return int(min(maxOpenBytes, l.limit/2)) }

// weight returns how many bytes a request counts. One that exceeds the limit by itself runs alone. l may be nil.
func (l *requestBytes) weight(bytes int) int {
	if l == nil {
		return bytes
	}
	return min(bytes, int(l.limit))
}

// take waits until there is capacity for a message of a stream. The stream is not read meanwhile.
func (l *requestBytes) take(ctx context.Context, bytes int) {
	acquired := l.capacity.TryAcquire(int64(bytes))
	if acquired {
		return
	}

	l.stalled.Add(1)
	defer func() {
		l.resumed.Store(new(time.Now()))
		l.stalled.Add(-1)
	}()
	defer frames.Hold(ctx)()
	_ = l.capacity.Acquire(context.Background(), int64(bytes)) // calls in flight have deadlines, so this returns
}

// scarce reports whether a stream is waiting for capacity, or has just done so. Its further messages may then still be
// in its socket.
func (l *requestBytes) scarce() bool {
	if l.stalled.Load() > 0 {
		return true
	}
	resumed := l.resumed.Load()
	return resumed != nil && time.Since(*resumed) < time.Second
}

func (l *requestBytes) release(bytes int) {
	l.capacity.Release(int64(bytes))
}

// enter waits until there is capacity for a unary RPC. Unlike a message on a stream, a waiting RPC does not keep the
// client from sending more. enter therefore refuses the RPC if too many bytes are waiting.
func (l *requestBytes) enter(ctx context.Context, bytes int) error {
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
