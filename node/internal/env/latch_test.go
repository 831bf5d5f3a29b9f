package env

import (
	"sync"
	"testing"
)

// Once a fence is raised and the latch is quiet, no plain write is in flight, and none starts until the fence is
// removed.
func TestLatch(t *testing.T) {
	var l Latch
	var plain, fenced int // guarded by the latch
	var mu sync.Mutex     // protects plain, which concurrent writes change
	var tasks sync.WaitGroup
	for range 8 {
		tasks.Go(func() {
			for range 2000 {
				if l.Enter() {
					mu.Lock()
					plain++
					mu.Unlock()
					mu.Lock()
					plain--
					mu.Unlock()
					l.Leave()
				}
			}
		})
	}
	tasks.Go(func() {
		for range 500 {
			l.Fences.Add(1)
			quiet := make(chan struct{}, 2)
			l.Quiet(func() { quiet <- struct{}{} })
			<-quiet
			mu.Lock()
			if plain != 0 {
				t.Errorf("%d plain writes behind the fence", plain)
			}
			mu.Unlock()
			fenced++
			l.Fences.Add(-1)
		}
	})
	tasks.Wait()
	if fenced != 500 || l.Underway.Load() != 0 {
		t.Errorf("%d times fenced, %d writes left", fenced, l.Underway.Load())
	}
}
