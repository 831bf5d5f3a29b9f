package evict

import (
	"sync/atomic"
	"testing"
)

func TestLargeValuesOfProgramsWaitForTheEvictor(t *testing.T) {
	const mib = 1 << 20
	b := budget{used: new(atomic.Int64), memory: new(memory), isCache: true}
	b.memory.limit.Store(16 * mib)
	b.configure(true, 4*mib)
	admitted := func(tagged bool) (n int) {
		for range 100 {
			if err := b.admitLargeValue(mib, tagged); err == nil {
				n++
			}
		}
		return n
	}
	if got := admitted(true); got != 100 {
		t.Errorf("%d of a transaction's 100 values were admitted", got)
	}
	if got := admitted(false); got != 6 {
		t.Errorf("an empty cache admitted %d values, want 6", got)
	}
	b.used.Store(6 * mib)
	b.grew()
	if got := admitted(true) + admitted(false); got != 0 {
		t.Errorf("an overfull cache admitted %d values", got)
	}
	b.used.Store(4 * mib)
	if got := admitted(false); got != 2 {
		t.Errorf("after eviction, the cache admitted %d values, want 2", got)
	}
}
