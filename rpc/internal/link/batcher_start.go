package link

import (
	"context"
	"slices"
	"sync/atomic"
	"time"
)

// started is the calls of one Start.
type started[C batchCall, R batchReply] struct {
	batcher *batcher[C, R]
	ctx     context.Context
	answer  func(i int, reply R, err error)
	waiters []waiter[C, R]
	pending atomic.Int32 // the calls that have not succeeded
}

// maxReusedWaiters limits the memory of an idle started.
const maxReusedWaiters = 512

// deliver passes the result of a call to the callback.
func (s *started[C, R]) deliver(w *waiter[C, R]) {
	s.answer(w.index, w.reply, w.err)
	if w.err != nil {
		return
	}
	pending := s.pending.Add(-1)
	if pending == 0 && cap(s.waiters) <= maxReusedWaiters {
		clear(s.waiters)
		s.ctx, s.answer = nil, nil
		s.batcher.starts.Put(s)
	}
}

// Start sends n calls, and returns without blocking. It gets each call and its approximate size from the function call.
// If the calls are due and the socket has room, the caller's goroutine writes them.
//
// Start invokes answer once for each call, but never before it returns on the caller's goroutine. The invocations may
// be concurrent. They must not block, because the goroutine that reads the stream makes most of them. A call fails
// within expiryInterval after ctx has ended or, unless until is zero, after that time, unless progress extends it. A
// reply is valid only until answer returns.
func (b *batcher[C, R]) Start(
	ctx context.Context, until time.Time, pace Pace, n int, call func(i int) (c C, bytes int),
	answer func(i int, reply R, err error),
) {
	if n == 0 {
		return
	}
	common := b.starts.Get()
	waiters := slices.Grow(common.waiters[:0], n)[:n]
	common.batcher, common.ctx, common.answer, common.waiters = b, ctx, answer, waiters
	common.pending.Store(int32(n))
	bytes := 0
	for i := range waiters {
		w := &waiters[i]
		w.call, w.bytes = call(i)
		w.until, w.pace, w.started, w.index = until, pace, common, i
		bytes += w.bytes
	}
	b = b.carrier(n, bytes, func(i int) C { return waiters[i].call })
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
