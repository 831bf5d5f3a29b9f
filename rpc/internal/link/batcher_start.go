package link

import (
	"context"
	"time"
)

// started is what the calls of one Start have in common.
type started[R any] struct {
	ctx    context.Context
	answer func(i int, reply R, err error)
}

// Start sends n calls, and returns without blocking. It gets each call and its approximate size from the function call.
// If the calls are due and the socket has room, the caller's goroutine writes them.
//
// Start invokes answer once for each call, but never before it returns on the caller's goroutine. The invocations may
// be concurrent. They must not block, because the goroutine that reads the stream makes most of them. A call fails
// within expiryInterval after ctx has ended or, unless until is zero, after that time.
func (b *batcher[C, R]) Start(
	ctx context.Context, until time.Time, pace Pace, n int, call func(i int) (c C, bytes int),
	answer func(i int, reply R, err error),
) {
	if n == 0 {
		return
	}
	common := &started[R]{ctx, answer}
	waiters := make([]waiter[C, R], n)
	bytes := 0
	for i := range waiters {
		w := &waiters[i]
		w.call, w.bytes = call(i)
		w.until, w.pace, w.started, w.index = until, pace, common, i
		bytes += w.bytes
	}
	ended := ctx.Err() != nil
	b.mu.Lock()
	if ended || b.closed || !b.hasRoom(bytes) {
		b.mu.Unlock()
		go b.enqueueLater(ctx, bytes, waiters)
		return
	}
	for i := range waiters {
		b.queue = append(b.queue, &waiters[i])
	}
	b.enqueued(&waiters[0], bytes)
	b.sendAndUnlock()
}

// enqueueLater waits until the queue has room for the calls of Start, or fails them.
func (b *batcher[C, R]) enqueueLater(ctx context.Context, bytes int, waiters []waiter[C, R]) {
	all := make([]*waiter[C, R], len(waiters))
	for i := range waiters {
		all[i] = &waiters[i]
	}
	if err := b.enqueue(ctx, bytes, all...); err != nil {
		for _, w := range all {
			w.err = err
			w.wake()
		}
	}
}
