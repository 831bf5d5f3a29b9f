package chord_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord"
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

func TestLeadersTakeTurns(t *testing.T) {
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

func TestLockOfAFailedHolderExpires(t *testing.T) {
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
	if !errors.Is(err, chord.ErrDeposed) || !errors.Is(err, failure) {
		t.Errorf("got %v, want both errors", err)
	}
}

func TestLockRefusesBadInput(t *testing.T) {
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
