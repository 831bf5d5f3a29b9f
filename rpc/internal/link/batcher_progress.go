package link

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/contract/progress"
)

// A call whose attempt has timed out stays pending while the bytes that it waits for are moving; see package progress.
// A stream on a fast link reports no progress, so only a backlog extends its calls; see renew.

const (
	// maxOverdueBytes limits the calls that still wait for room in the queue after their timeouts. An owner commits
	// without its slowest replica, so the calls to that replica could otherwise pile up without bound.
	maxOverdueBytes = 32 << 20
	// minOverdueBytes is the least that such a call counts, because it also occupies a goroutine.
	minOverdueBytes = 32 << 10
)

// OnProgress makes the batcher call f whenever its stream reports progress. Call it before the first call. f must not
// block.
func (b *batcher[C, R]) OnProgress(f func()) { b.onProgress = f }

// progressed extends the calls in the given message and all later calls. Earlier calls have reached the peer, so they
// must still expire if its disk hangs.
func (b *batcher[C, R]) progressed(message uint64) {
	now := time.Now()
	b.mu.Lock()
	b.grace = now.Add(progress.Grace)
	for _, w := range b.sent {
		if w.message >= message {
			w.grace = b.grace
		}
	}
	b.mu.Unlock()
	if b.onProgress != nil {
		b.onProgress()
	}
}

// extend reports whether a call stays pending although ctx or its own deadline has ended. The caller holds mu.
func (b *batcher[C, R]) extend(ctx context.Context, w *waiter[C, R], now time.Time) bool {
	grace := w.grace
	if w.state == queued {
		grace = b.grace
	}
	if w.latest.IsZero() {
		w.latest = now.Add(progress.Longest)
	}
	return now.Before(grace) && now.Before(w.latest) && progress.Wanted(ctx, now)
}

// extendNow is extend for a caller that does not hold mu.
func (b *batcher[C, R]) extendNow(ctx context.Context, w *waiter[C, R]) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.extend(ctx, w, time.Now())
}

// outlive waits for a signal after a call's timeout, for as long as the call is extended. It reports whether the signal
// has come.
func (b *batcher[C, R]) outlive(ctx context.Context, w *waiter[C, R], signal <-chan struct{}) bool {
	// Bound: progress.Longest.
	for {
		extended := b.extendNow(ctx, w)
		if !extended {
			return false
		}
		select {
		case <-signal:
			return true
		case <-time.After(expiryInterval):
		}
	}
}

// awaitRoom waits until the queue may have room. It reports false if calls of the given total size, of which w is the
// first, expire before that. They get the same grace as the calls in the queue.
func (b *batcher[C, R]) awaitRoom(ctx context.Context, w *waiter[C, R], bytes int, dequeued <-chan struct{}) bool {
	var timeout <-chan time.Time
	if !w.until.IsZero() {
		left := time.Until(w.until)
		if left <= 0 && !b.timedOutNow(w) {
			left = expiryInterval
		}
		timeout = time.After(left)
	}
	select {
	case <-dequeued:
		return true
	case <-ctx.Done():
	case <-timeout:
		if !b.timedOutNow(w) {
			return true // the caller checks the queue, and waits again
		}
	}
	weight := int64(max(bytes, minOverdueBytes))
	others := b.overdueBytes.Add(weight) - weight
	defer b.overdueBytes.Add(-weight)
	if others >= maxOverdueBytes {
		return false
	}
	return b.outlive(ctx, w, dequeued)
}
