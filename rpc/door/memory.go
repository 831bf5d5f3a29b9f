package door

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// slowReader is how long a reply may stay unread before it no longer counts as under construction.
const slowReader = time.Second

// defaultMemory is the default size of each budget.
const defaultMemory = 256 << 20

// Memory limits the memory that client connections use for buffering. It has three budgets of equal size, which are
// separate so that connections cannot deadlock. There is one budget for each of the following:
//   - Replies that clients have not read yet.
//   - Large commands. A command uses this budget from when its length is known until it has been executed.
//   - Replies that are being built.
//
// For unread replies, a connection may use at most half of what the other connections have left free. A client that
// stops reading therefore blocks only itself, and part of the budget always remains for other clients. When the budget
// for large commands or for replies being built is exhausted, connections wait in a queue.
type Memory struct {
	most   int64
	unread atomic.Int64

	commands, making *semaphore.Weighted
	waiting          atomic.Int32 // connections waiting for memory for a command
}

// NewMemory returns a Memory. The limit is the size in bytes of each of the Memory's three budgets. A limit of 0 means
// 256 MiB.
func NewMemory(limit int64) *Memory {
	if limit == 0 {
		limit = defaultMemory
	}
	return &Memory{most: limit, commands: semaphore.NewWeighted(limit), making: semaphore.NewWeighted(limit)}
}

// hold adds bytes, which may be negative, to the unread replies.
func (m *Memory) hold(bytes int) { m.unread.Add(int64(bytes)) }

// allows reports whether a connection may hold so many bytes of unread replies.
func (m *Memory) allows(bytes int) bool {
	return int64(bytes) <= (m.most-m.unread.Load()+int64(bytes))/2
}

// takeCommand reserves more bytes for a command that already holds some. It reports false if the total exceeds the
// budget, or if ctx ends first.
func (m *Memory) takeCommand(ctx context.Context, has, more int) bool {
	if int64(has+more) > m.most {
		return false
	}
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	return m.commands.Acquire(ctx, int64(more)) == nil
}

// makeReplies reserves memory for replies of about the given size, and returns a function to call when they are
// written. The reservation also ends after slowReader, and the replies then count only as unread. If ctx ends while
// waiting, the commands fail with the same error.
func (m *Memory) makeReplies(ctx context.Context, bytes int) (written func()) {
	n := min(int64(bytes), m.most)
	if bytes <= keptBuffer || m.making.Acquire(ctx, n) != nil {
		return nil
	}
	release := func() { m.making.Release(n) }
	slow := time.AfterFunc(slowReader, release)
	return func() {
		if slow.Stop() {
			release()
		}
	}
}
