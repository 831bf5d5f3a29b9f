package store_test

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// A write that waits for the disk for more than five seconds is counted while it is still waiting. A quicker write is
// not counted.
func TestSlowWritesAreCounted(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var takes atomic.Int64
		p := strainedStore(t, &takes)
		takes.Store(int64(100 * time.Millisecond))
		apply(t, p, put("key", "value", 1))
		if got := p.Metrics().SlowWrites; got != 0 {
			t.Errorf("%d slow writes on a disk that is quick enough", got)
		}
		takes.Store(int64(time.Minute))
		var writing sync.WaitGroup
		writing.Go(func() { apply(t, p, put("key", "value", 2)) })
		time.Sleep(10 * time.Second)
		if got := p.Metrics().SlowWrites; got != 1 {
			t.Errorf("%d slow writes while one waits, want 1", got)
		}
		writing.Wait()
	})
}
