package lua

import (
	"context"
	"runtime"

	"golang.org/x/sync/semaphore"
)

const (
	// shortSource is the length up to which a script compiles within a few milliseconds.
	shortSource = 4 << 10
	// leastCompileBytes is what one compilation may use on any server. It covers the parsing of the longest script, so
	// no script is refused before its syntax tree shows what it needs.
	leastCompileBytes = 128 << 20
	// defaultReads stands in for the budget for reads until SetBudget is called.
	defaultReads = 1 << 30
)

// compiler bounds the memory and the CPUs that compilations use together. A compilation waits for nothing once it has
// started, so its caller may hold any lock or memory while it waits for its turn.
type compiler struct {
	short, long lane // separate, so that a short script never waits for hundreds of long ones
	maxBytes    int  // for one compilation
	cacheBytes  int  // for the compiled code in the cache
}

// newCompiler returns the compiler of a server whose budget for reads has the given size.
func newCompiler(reads int) *compiler {
	return &compiler{
		short: newLane(reads / 16), long: newLane(reads / 4),
		maxBytes: max(2*min(reads, defaultReads/2), leastCompileBytes), cacheBytes: reads / 8,
	}
}

// SetBudget derives the memory for compiling and caching scripts from the size of the server's budget for reads. It is
// not a method, because Scripts is public API.
func SetBudget(s *Scripts, reads int) { s.compiler.Store(newCompiler(reads)) }

// lane admits compilations in arrival order. A compilation that may need more than the lane's capacity runs alone.
type lane struct {
	bytes    *semaphore.Weighted
	capacity int
	least    int // what any compilation counts, so that at most half of the CPUs work for the lane
}

func newLane(capacity int) lane {
	return lane{semaphore.NewWeighted(int64(capacity)), capacity, capacity / max(runtime.GOMAXPROCS(0)/2, 1)}
}

// admit waits until a script may be compiled, and fails with ErrBusy if its time runs out first. The caller must call
// done after the compilation.
func (c *compiler) admit(ctx context.Context, deadline Deadline, source []byte) (done func(), err error) {
	l := &c.long
	if len(source) <= shortSource {
		l = &c.short
	}
	bytes := min(max(mostCompileBytes(source), int64(l.least)), int64(l.capacity))
	admitted := l.bytes.TryAcquire(bytes)
	// Bound: the deadline. The loop repeats only if the caller's clock is slower than the real one.
	for !admitted {
		left := deadline.TimeLeft()
		if left <= 0 || ctx.Err() != nil {
			return nil, ErrBusy
		}
		limited, cancel := context.WithTimeout(ctx, left)
		admitted = l.bytes.Acquire(limited, bytes) == nil
		cancel()
	}
	return func() { l.bytes.Release(bytes) }, nil
}
