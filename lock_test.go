package chord_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

func mustLock(t *testing.T, c *chord.Client, key string, options ...chord.Option) *chord.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	l, err := c.Lock(ctx, key, options...)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestLeadersTakeTurns(t *testing.T) { memnet.Bubble(t, testLeadersTakeTurns) }

func testLeadersTakeTurns(t *testing.T) {
	rings := chord.Test(t, 3)
	var leading atomic.Int32
	var last chord.Version // guarded by the election
	var mu sync.Mutex      // which the race detector cannot see
	var contenders sync.WaitGroup
	for i := range 5 {
		contenders.Go(func() {
			for range 3 {
				err := rings[i%3].Lead(t.Context(), "leader", func(_ context.Context, fence chord.Version) error {
					defer leading.Add(-1)
					if leading.Add(1) > 1 {
						t.Error("two leaders")
					}
					time.Sleep(time.Millisecond)
					mu.Lock()
					defer mu.Unlock()
					if !fence.Newer(last) {
						t.Errorf("token %v follows %v", fence, last)
					}
					last = fence
					return nil
				}, chord.ExpireIn(time.Hour))
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	contenders.Wait()
	for e, err := range rings[0].Scan(t.Context(), "") {
		t.Errorf("left behind: %q, %v", e.Key, err)
	}
}

func TestLockOfAFailedHolderExpires(t *testing.T) { memnet.Bubble(t, testLockOfAFailedHolderExpires) }

func testLockOfAFailedHolderExpires(t *testing.T) {
	ctx, server := t.Context(), start(t, chord.Config{})
	failing, err := chord.Dial(server.Addr())
	if err != nil {
		t.Fatal(err)
	}
	old := mustLock(t, failing, "{a}lock", chord.ExpireIn(time.Second))
	failing.Close()
	next := mustLock(t, server.Client, "{a}lock", chord.ExpireIn(time.Hour))
	<-old.Context().Done()
	if err := context.Cause(old.Context()); !errors.Is(err, chord.ErrDeposed) || !errors.Is(old.Unlock(), chord.ErrDeposed) {
		t.Errorf("the former holder: %v, and then %v", err, old.Unlock())
	}
	for fence, want := range map[chord.Version]error{old.Fence(): chord.ErrConflict, next.Fence(): nil, {}: chord.ErrConflict} {
		if err := server.Txn(ctx, chord.Fenced("{a}lock", fence), chord.Put("{a}data", nil)); !errors.Is(err, want) {
			t.Errorf("a write with token %v: %v, want %v", fence, err, want)
		}
	}
	if err := next.Unlock(); err != nil {
		t.Error(err)
	}
	if err := server.Txn(ctx, chord.Fenced("{a}lock", chord.Version{}), chord.Put("{a}data", nil)); !errors.Is(err, chord.ErrConflict) {
		t.Errorf("a write without a token while the lock is free: %v", err)
	}
}

func TestLeaderRenewsUntilItsKeyIsDeleted(t *testing.T) {
	memnet.Bubble(t, testLeaderRenewsUntilItsKeyIsDeleted)
}

func testLeaderRenewsUntilItsKeyIsDeleted(t *testing.T) {
	server, failure := start(t, chord.Config{}), errors.New("the leader's own error")
	err := server.Lead(t.Context(), "leader", func(ctx context.Context, fence chord.Version) error {
		renewals := 0
		for _, err := range server.Watch(ctx, "leader:lease") {
			if renewals++; err != nil || renewals == 2 {
				break
			}
		}
		if err := server.Delete(t.Context(), "leader", chord.IfVersion(fence)); err != nil || ctx.Err() != nil {
			t.Errorf("after a renewal: %v, %v", err, context.Cause(ctx))
		}
		<-ctx.Done()
		return failure
	}, chord.ExpireIn(5*time.Second))
	if !errors.Is(err, chord.ErrDeposed) || !errors.Is(err, failure) || strings.Contains(err.Error(), "\n") {
		t.Errorf("got %v, want both errors", err)
	}
}

func TestLockRefusesBadInput(t *testing.T) { memnet.Bubble(t, testLockRefusesBadInput) }

func testLockRefusesBadInput(t *testing.T) {
	ctx, server := t.Context(), start(t, chord.Config{})
	for key, data := range map[string]string{"a": "a", "b": "b:lease"} {
		if err := server.Put(ctx, data, []byte("data")); err != nil {
			t.Fatal(err)
		}
		if _, err := server.Lock(ctx, key); !errors.Is(err, chord.ErrConflict) {
			t.Errorf("lock %q: %v", key, err)
		}
		if got, err := server.Get(ctx, data); string(got) != "data" {
			t.Errorf("%q is now %q, %v", data, got, err)
		}
	}
	for _, lease := range []time.Duration{0, time.Millisecond, chord.Forever} {
		if _, err := server.Lock(ctx, "c", chord.ExpireIn(lease)); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("a lease of %v: %v", lease, err)
		}
	}
	if _, err := server.Lock(ctx, "c:lease"); !errors.Is(err, node.ErrInvalid) {
		t.Errorf("the lease key of another lock: %v", err)
	}
	if _, err := server.Lock(ctx, ""); !errors.Is(err, node.ErrInvalid) {
		t.Errorf("an empty key: %v", err)
	}
}

// A context can end at any moment of an attempt. The timeout adapts, so that it stays near the length of an attempt.
//
// It runs in real time, because in virtual time an attempt is instant, so no timeout would interrupt one.
func TestCancelledLockIsNotHeld(t *testing.T) {
	t.Parallel()
	c := dial(t, chord.Test(t, 3)[0].Addr())
	timeout := time.Millisecond
	for i := range testtier.Pick(100, 300) {
		ctx, cancel := context.WithTimeout(t.Context(), 1+rand.N(timeout))
		l, err := c.Lock(ctx, fmt.Sprint("order", i), chord.ExpireIn(time.Hour))
		cancel()
		switch {
		case err == nil:
			timeout, err = timeout/2+1, l.Unlock()
		case errors.Is(err, context.DeadlineExceeded):
			timeout, err = timeout*5/4+time.Microsecond, nil
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for e, err := range c.Scan(t.Context(), "") {
		t.Errorf("left behind: %q, %v", e.Key, err)
	}
}

// requests returns how many RPCs and batched calls a server has received.
func requests(t *testing.T, metrics *prometheus.Registry) (n float64) {
	families, err := metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if name := f.GetName(); name == "chord_rpc_batch_calls" || name == "chord_rpc_requests_total" {
				n += m.GetHistogram().GetSampleSum() + m.GetCounter().GetValue()
			}
		}
	}
	return n
}

// Handing a lock over takes about as many requests with 1,000 waiters as with five.
func TestLockCostDoesNotGrowWithWaiters(t *testing.T) {
	memnet.Bubble(t, testLockCostDoesNotGrowWithWaiters)
}

func testLockCostDoesNotGrowWithWaiters(t *testing.T) {
	metrics := prometheus.NewRegistry()
	c := dial(t, start(t, chord.Config{Metrics: metrics}).Addr())
	cost := func(waiters int) float64 {
		const turns = 100
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		before := requests(t, metrics)
		var served atomic.Int32
		var all sync.WaitGroup
		for range waiters {
			all.Go(func() {
				for ctx.Err() == nil {
					if l, err := c.Lock(ctx, "lock"); err == nil && l.Unlock() == nil && served.Add(1) == turns {
						cancel()
					}
				}
			})
		}
		all.Wait()
		if served.Load() < turns {
			t.Fatalf("%d waiters took only %d turns", waiters, served.Load())
		}
		each := (requests(t, metrics) - before) / turns
		t.Logf("%d waiters: %.1f requests per turn", waiters, each)
		return each
	}
	if few, many := cost(5), cost(1000); few == 0 || many > 2*few {
		t.Errorf("a turn takes %.1f requests with five waiters, and %.1f with 1,000", few, many)
	}
}

// A waiter whose context ends does not hold up the waiters behind it.
func TestWaiterLeavesTheQueue(t *testing.T) { memnet.Bubble(t, testWaiterLeavesTheQueue) }

func testWaiterLeavesTheQueue(t *testing.T) {
	c := start(t, chord.Config{}).Client
	held := mustLock(t, c, "lock")
	var waiters sync.WaitGroup
	for range 3 {
		waiters.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			if _, err := c.Lock(ctx, "lock"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a timeout", err)
			}
		})
	}
	waiters.Wait()
	if err := errors.Join(held.Unlock(), mustLock(t, c, "lock").Unlock()); err != nil {
		t.Error(err)
	}
}

// The leader may be the program that has to free space, so locks keep working in a full store.
func TestLockInFullStore(t *testing.T) { memnet.Bubble(t, testLockInFullStore) }

func testLockInFullStore(t *testing.T) {
	ctx, server := t.Context(), start(t, chord.Config{MaxMemory: 1 << 20})
	for i := 0; ; i++ {
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // a put waits for free space
		err := server.Put(short, fmt.Sprint(i), make([]byte, 50_000))
		cancel()
		if errors.Is(err, node.ErrStoreFull) {
			break
		}
		if i > 1000 {
			t.Fatalf("the store does not fill: %v", err)
		}
	}
	l := mustLock(t, server.Client, "leader", chord.ExpireIn(5*time.Second))
	versions := 0
	for _, err := range server.Watch(l.Context(), "leader:lease") {
		if versions++; err != nil || versions == 2 {
			break
		}
	}
	if err := l.Unlock(); err != nil || versions != 2 {
		t.Errorf("after %d versions of the lease: %v", versions, err)
	}
}
