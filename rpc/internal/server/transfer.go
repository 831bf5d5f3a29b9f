package server

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// transferMemory limits the total bytes of large programs, or of large replies. A transfer that exceeds the limit by
// itself is admitted when no other is in flight.
type transferMemory struct {
	size    int // the most that one transfer counts
	free    *semaphore.Weighted
	waiting *atomic.Int32 // transfers
}

// newTransferMemory returns the memory that ServerOptions.MaxUnread implies.
func newTransferMemory(maxUnread int) transferMemory {
	size := max(maxUnread/4, 1)
	return transferMemory{size, semaphore.NewWeighted(int64(size)), new(atomic.Int32)}
}

func (m transferMemory) weight(bytes int) int64 { return int64(min(bytes, m.size)) }

func (m transferMemory) tryAcquire(bytes int) bool { return m.free.TryAcquire(m.weight(bytes)) }

func (m transferMemory) acquire(ctx context.Context, bytes int) error {
	return m.await(ctx, m.weight(bytes))
}

func (m transferMemory) await(ctx context.Context, weight int64) error {
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	return m.free.Acquire(ctx, weight)
}

// scarce reports whether a transfer is waiting for memory.
func (m transferMemory) scarce() bool { return m.waiting.Load() > 0 }

func (m transferMemory) release(bytes int) { m.free.Release(m.weight(bytes)) }
