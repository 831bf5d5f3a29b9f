package replica

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// drain waits for every access that entered before it, even while other accesses keep entering and leaving.
func TestGate(t *testing.T) {
	var g inflight
	var stop atomic.Bool
	var tasks sync.WaitGroup
	inside := make([]atomic.Uint64, 2) // for each worker: odd between Enter and Leave
	for i := range inside {
		tasks.Go(func() {
			for !stop.Load() {
				turn := g.Enter()
				inside[i].Add(1)
				inside[i].Add(1)
				g.Leave(turn)
				runtime.Gosched()
			}
		})
	}
	before := make([]uint64, len(inside))
	for range 2000 {
		for i := range inside {
			before[i] = inside[i].Load()
		}
		left := make(chan struct{})
		g.drain(func() { close(left) })
		<-left
		for i := range inside {
			if before[i]%2 == 1 && inside[i].Load() == before[i] {
				t.Errorf("worker %d was let in before, and has not left", i)
			}
		}
	}
	stop.Store(true)
	tasks.Wait()
}
