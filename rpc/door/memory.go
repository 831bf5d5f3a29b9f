package door

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis/quota"
)

// defaultMemory is the default limit of NewMemory.
const defaultMemory = 256 << 20

// Memory limits the memory that client connections use. It has four budgets, which are separate so that connections
// cannot deadlock:
//   - Large commands. A command reserves memory as soon as its length is known, and releases the memory after it has
//     been executed. When the budget is exhausted, connections wait in a queue.
//   - Reads. This budget covers scripts, the data that commands read, and large replies that have not been sent yet.
//     When the budget is exhausted, a command waits until its deadline. A command that would need more than five
//     eighths of the budget is refused.
//   - The backlog of replies that clients have not read yet. A connection may fill half of the space that other
//     connections are not using. Above that limit, the connection stops executing commands. A client that stops reading
//     therefore blocks only itself.
//   - Pipelines. A connection that has stopped executing commands keeps reading them, because most clients write a
//     whole pipeline before they read. This budget is half as large as the budget for reads. When it is exhausted, a
//     client that does not read its replies gets an error and is disconnected.
type Memory struct {
	most   int64
	unread atomic.Int64

	reads *quota.Pool

	commands *commandBudget // a pointer keeps Memory comparable, as it was released

	maxAhead int64
	ahead    atomic.Int64 // bytes that paused connections have read ahead
}

// readsPerBuffer is the default ratio of the budget for reads to each of the other budgets.
const readsPerBuffer = 16

// NewMemory returns a Memory. The limit, in bytes, applies separately to two of the budgets: large commands and
// unread replies. The budget for reads is 16 times the limit. A limit of 0 means 256 MiB.
func NewMemory(limit int64) *Memory {
	limit = cmp.Or(limit, defaultMemory)
	return NewMemoryWithReads(limit, min(limit, math.MaxInt/readsPerBuffer)*readsPerBuffer)
}

// NewMemoryWithReads is like [NewMemory], but also sets the size in bytes of the budget for reads. Both sizes must be
// positive.
func NewMemoryWithReads(limit, reads int64) *Memory {
	return &Memory{most: limit, commands: &commandBudget{size: int(min(limit, math.MaxInt))}, maxAhead: reads / 2, reads: quota.NewPool(int(reads))}
}

// Reads returns the budget for reads, or nil if m is nil.
func (m *Memory) Reads() *quota.Pool {
	if m == nil {
		return nil
	}
	return m.reads
}

// hold adds bytes, which may be negative, to the unread replies.
func (m *Memory) hold(bytes int) { m.unread.Add(int64(bytes)) }

// allows reports whether a connection may hold so many bytes of unread replies.
func (m *Memory) allows(bytes int) bool {
	return int64(bytes) <= (m.most-m.unread.Load()+int64(bytes))/2
}

const (
	// keyBytes is the memory that a command needs for each of its keys: the parsed step, its operation and its result.
	keyBytes = 1 << 10
	// freeKeys is how many keys a command may have without being charged for them.
	freeKeys = 32
)

// AdmitKeys reserves memory for a command that has n keys. The memory comes from the budget for reads (see [Memory]).
// If that budget is exhausted, AdmitKeys waits. The reservation is needed because the memory used to process one key
// can be a hundred times the size of that key in the request. Pass the context that [Session.Serve] received. If
// AdmitKeys returns an error, the session must reject the command.
func AdmitKeys(ctx context.Context, n int) error {
	if n <= freeKeys {
		return nil
	}
	return quota.Acquire(ctx, n*keyBytes)
}
