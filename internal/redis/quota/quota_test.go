package quota_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/raced"
)

const size = 16 << 20

// Commands that take memory in steps, while they hold a lock that others need, all finish without a deadline. The pool
// never exceeds its size.
func TestNoDeadlock(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		pool, locks := quota.NewPool(size), make([]chan struct{}, 8)
		for i := range locks {
			locks[i] = make(chan struct{}, 1)
		}
		var clients sync.WaitGroup
		for seed := range uint64(100) {
			clients.Go(func() {
				account, random := pool.NewAccount(), rand.New(rand.NewPCG(seed, 0))
				for range 5 {
					step, lock := 1<<random.IntN(21), locks[random.IntN(len(locks))]
					if err := quota.Acquire(account.Context(), step); err != nil { // kept while the attempts wait
						t.Error(err)
					}
					err := quota.Do(account.Context(), func(ctx context.Context) error {
						lock <- struct{}{}
						defer func() { <-lock }()
						for range 8 {
							if err := quota.Acquire(ctx, step); err != nil {
								return err
							}
							if used := pool.Used(); used > size {
								t.Errorf("%d bytes are held, want at most %d", used, size)
							}
							time.Sleep(time.Millisecond)
						}
						return nil
					})
					if err != nil {
						t.Error(err)
					}
					if written := account.Settle(4 * step); written != nil {
						time.Sleep(10 * time.Millisecond)
						written()
					}
				}
			})
		}
		clients.Wait()
		if used := pool.Used(); used != 0 {
			t.Errorf("%d bytes are still held", used)
		}
	})
}

// Large commands, whether they run or wait, leave room for modest ones. A command that gives up frees the queue.
func TestLargeCommandsDoNotStarveOthers(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		pool := quota.NewPool(size)
		shared, priority, waiting := pool.NewAccount(), pool.NewAccount(), pool.NewAccount()
		if err := errors.Join(quota.Acquire(shared.Context(), size/4), quota.Acquire(priority.Context(), size/8*5)); err != nil {
			t.Fatal(err)
		}
		if err := quota.Acquire(priority.Context(), size/8); !errors.Is(err, quota.ErrTooLarge) {
			t.Errorf("beyond the limit of one account: got %v, want %v", err, quota.ErrTooLarge)
		}
		written := priority.Settle(size / 8 * 5)
		ctx, cancel := context.WithCancel(waiting.Context())
		result := make(chan error)
		go func() { result <- quota.Acquire(ctx, size/2) }()
		synctest.Wait()
		if !pool.Starved() {
			t.Error("the pool is not starved by an unread reply")
		}
		if err := quota.From(pool.NewAccount().Context()).Take(400 << 10); err != nil {
			t.Errorf("a modest command: %v", err)
		}
		cancel()
		if err := <-result; !errors.Is(err, quota.ErrExhausted) || pool.Starved() {
			t.Errorf("after the deadline: got %v and starved %v, want %v and false", err, pool.Starved(), quota.ErrExhausted)
		}
		written()
	})
}

// A command within the allowance allocates nothing.
func TestSmallCommandsAreFree(t *testing.T) {
	account := quota.NewPool(0).NewAccount()
	if allocs := testing.AllocsPerRun(10, func() {
		if quota.Acquire(account.Context(), quota.Allowance) != nil || account.Settle(quota.Allowance) != nil {
			t.Error("the command drew on the pool")
		}
	}); allocs != 0 {
		t.Errorf("got %v allocations, want 0", allocs)
	}
}
