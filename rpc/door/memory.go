package door

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// slowReader is a client that has not read a large reply for so long.
const slowReader = time.Second

// defaultMemory is what all connections of a process may hold together, of each kind.
const defaultMemory = 256 << 20

// Memory limits the bytes that connections hold for their clients. It has three budgets of equal size: unread replies,
// large commands (from when their length is known until they have run), and replies under construction. The budgets are
// separate so that connections cannot deadlock.
//
// A connection may hold unread replies up to half of the remaining budget. Clients that stop reading therefore block
// only themselves, and always leave the next client as much as each of them holds. For the other two budgets,
// connections wait in a queue.
type Memory struct {
	most   int64
	unread atomic.Int64

	commands, making *semaphore.Weighted
	waiting          atomic.Int32 // connections, for room for a command
}

// NewMemory returns a Memory whose three budgets have most bytes each. 0 means 256 MiB.
func NewMemory(most int64) *Memory {
	if most == 0 {
		most = defaultMemory
	}
	return &Memory{most: most, commands: semaphore.NewWeighted(most), making: semaphore.NewWeighted(most)}
}

// hold counts so many bytes more of unread replies, or less.
func (m *Memory) hold(bytes int) { m.unread.Add(int64(bytes)) }

// allows reports whether a connection may hold so many bytes of unread replies.
func (m *Memory) allows(bytes int) bool {
	return int64(bytes) <= (m.most-m.unread.Load()+int64(bytes))/2
}

// takeCommand waits for so many bytes more for a command that has some already. It reports false if they are too many,
// or ctx ends before.
func (m *Memory) takeCommand(ctx context.Context, has, more int) bool {
	if int64(has+more) > m.most {
		return false
	}
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	return m.commands.Acquire(ctx, int64(more)) == nil
}

// makeReplies waits for room for replies that are about so long, and returns what gives it back when they are written.
// A client that does not read them at once keeps it for slowReader at most: then they count as unread alone. If there
// is no room until ctx ends, the commands fail for the same reason.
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
