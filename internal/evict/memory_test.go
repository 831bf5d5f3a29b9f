package evict

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// If tombstones cannot be purged, a cache makes its writes wait, and leaves memory for the other databases.
func TestWritesWaitForTombstones(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		records := store.NewMemoryIn(store.NewCapacity(5 * mebibyte / 4))
		s := start(t, "1=1MiB", records)
		s.change(func() { s.replicaDown = true })
		var err error
		for i := 0; err == nil; i++ {
			err = s.do(put(1, i, 1000))
		}
		if !errors.Is(err, errTooSlow) || errors.Is(err, node.ErrStoreFull) || records.Writable() != nil {
			t.Errorf("the cache: %v; the store: %v", err, records.Writable())
		}
		s.change(func() { s.replicaDown = false })
		s.fill(1, 0, 500)
	})
}

// A cache gives way to the other databases, and fails only when it has nothing left to evict.
func TestCacheGivesWay(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1GiB", store.NewMemoryIn(store.NewCapacity(4*mebibyte)))
		s.fill(1, 0, 1000)
		for i := range 450 {
			s.fill(0, i, i+1)
			time.Sleep(10 * time.Millisecond)
		}
		if err := s.do(put(1, 0, 1)); !errors.Is(err, errCrowded) || s.kept(1, 0, 1000) != 0 || s.kept(0, 0, 450) != 450 {
			t.Errorf("the cache has %d keys: %v", s.kept(1, 0, 1000), err)
		}
	})
}

// After an early purge, no repetition of an earlier write can bring a key back.
func TestRetriesAfterEarlyPurge(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1MiB,2=1MiB,volatile-lru", store.NewMemoryIn(store.NewCapacity(64*mebibyte)))
		attempt := func(db int, request byte, age time.Duration) error {
			op := put(db, 0, 1)
			op.Request[0], op.Retry, op.Age = request, age > 0, age
			return s.do(op)
		}
		if err := attempt(1, 1, time.Second); err != nil {
			t.Errorf("a retry before the purge: %v", err)
		}
		s.Purge(t.Context())
		if err := attempt(1, 1, 0); !errors.Is(err, node.ErrForgotten) {
			t.Errorf("the first attempt, which its retry has overtaken: %v", err)
		}
		if err := errors.Join(attempt(1, 2, 0), attempt(0, 3, time.Second), attempt(2, 4, time.Second)); err != nil {
			t.Errorf("a new write, and retries in other databases: %v", err)
		}
		time.Sleep(time.Minute)
		if err := attempt(1, 5, time.Minute); !errors.Is(err, node.ErrForgotten) {
			t.Errorf("the retry of a write from before the purge: %v", err)
		}
		if err := attempt(1, 6, time.Second); err != nil {
			t.Errorf("the retry of a later write: %v", err)
		}
	})
}
