package doors_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// TestQueueKilled kills one of three servers while producers push to two lists and consumers block on them. Each
// element must reach exactly one consumer. An element may be lost only if a consumer was told that the outcome is
// unknown.
func TestQueueKilled(t *testing.T) {
	ring := startRing(t)
	const pushers, workers, each, backlog = 4, 6, 150, 300
	var (
		mu     sync.Mutex
		fates  = make(map[string]fate)
		popped = make(map[string]int)
		count  atomic.Int64
		doubts atomic.Int64
		done   atomic.Bool
		pushed sync.WaitGroup
		all    sync.WaitGroup
	)
	long := strings.Repeat("x", 400) // so that the initial backlog spans many pages
	first := goRedis(t, endpoint{"tcp", ring[0].Resp})
	for n := range backlog {
		job := fmt.Sprint("backlog:", n, ":", long)
		fates[job] = fateOf(first.RPush(t.Context(), "queue:a", job).Err())
	}
	for i := range workers {
		c := goRedis(t, endpoint{"tcp", ring[i%2].Resp})
		all.Go(func() {
			for {
				last := done.Load()
				reply, err := c.BLPop(t.Context(), time.Second, "queue:a", "queue:b").Result()
				switch {
				case err == nil:
					mu.Lock()
					popped[reply[1]]++
					mu.Unlock()
					count.Add(1)
				case errors.Is(err, redis.Nil):
					if last {
						return
					}
				case strings.HasPrefix(err.Error(), "UNKNOWN "):
					doubts.Add(1)
				case fateOf(err) != refused:
					t.Errorf("worker %d: %v", i, err)
					return
				}
			}
		})
	}
	for i := range pushers {
		c := goRedis(t, endpoint{"tcp", ring[i%2].Resp})
		pushed.Go(func() {
			for n := range each {
				job := fmt.Sprint(i, ":", n)
				err := c.RPush(t.Context(), []string{"queue:a", "queue:b"}[n%2], job).Err()
				mu.Lock()
				fates[job] = fateOf(err)
				mu.Unlock()
			}
		})
	}
	for count.Load() < backlog/2 && !t.Failed() {
		time.Sleep(time.Millisecond)
	}
	ring[2].Kill()
	pushed.Wait()
	done.Store(true)
	all.Wait()

	replies, missing := make(map[fate]int), int64(0)
	for job, f := range fates {
		replies[f]++
		n := popped[job]
		if n > 1 || n == 1 && f == refused {
			t.Errorf("%s was popped %d times; the reply to its push was %q", job, n, [...]string{"OK", "unknown", "nothing applied"}[f])
		}
		if n == 0 && f == acknowledged {
			missing++
		}
	}
	if missing > doubts.Load() {
		t.Errorf("%d elements were lost, but only %d pops had an unknown outcome", missing, doubts.Load())
	}
	t.Logf("%d popped, %d in doubt, %d missing; pushed, unknown and refused: %v", len(popped), doubts.Load(), missing, replies)
}
