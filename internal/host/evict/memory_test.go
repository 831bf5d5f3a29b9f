package evict

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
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
		if !errors.Is(err, errTooSlow) || errors.Is(err, node.ErrStoreFull) || kv.Dead(err) || records.Writable() != nil {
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

// A cache shrinks to the memory of a smaller neighbor without stopping its writes, and grows again afterward. A
// database that cannot evict keeps the server's own limit.
func TestCacheFollowsSmallestNeighbor(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const setting = "1=1GiB,2=1GiB,noeviction"
		records := store.NewMemoryIn(store.NewCapacity(16 * mebibyte))
		s := start(t, setting, records)
		s.change(func() { s.peers = map[string]string{"a": setting} })
		s.fill(1, 0, 1000)
		s.change(func() { s.peerMemory, s.deleteDelay = 4*mebibyte, 10*maxWait })
		for i := 0; s.MemoryLimit() > 4*mebibyte && i < 1000; i++ {
			if err := s.do(put(1, i, 1000)); err != nil {
				t.Fatal(err)
			}
			if i == 50 { // more than maxCredit has been written during the first round of evictions
				s.change(func() { s.deleteDelay = 0 })
			}
			time.Sleep(tick / 2)
		}
		if used := records.Stats().MemoryBytes; used > 4*mebibyte || used < 3*mebibyte {
			t.Errorf("the store has %d bytes", used)
		}
		s.fill(2, 0, 600)
		s.change(func() { s.peers = nil })
		if got := s.MemoryLimit(); got != 16*mebibyte {
			t.Errorf("without the neighbor, the limit is %d", got)
		}
	})
}

// A purge concerns the retries of caches only, although it also removes the internal tombstones of other databases.
func TestWhatAPurgeConcerns(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		s := start(t, "1=1MiB,2=1MiB,volatile-lru", store.NewMemoryIn(store.NewCapacity(64*mebibyte)))
		for _, tt := range []struct {
			key                string
			caches, disposable bool
		}{
			{string(put(0, 0, 1).Key), false, false},
			{string(put(1, 0, 1).Key), true, true},
			{string(put(2, 0, 1).Key), false, false},
			{keyspace.PagePrefix + "{t}0123456789abcdef", false, true},
			{keyspace.JournalPrefix + "{t}", false, true},
			{keyspace.ReplyPrefix + "{t}012345678", false, true},
			{keyspace.AccessPrefix + "revoked", false, false},
		} {
			caches, disposable := s.Caches([]byte(tt.key), nil), s.Disposable([]byte(tt.key))
			if caches != tt.caches || disposable != tt.disposable {
				t.Errorf("%q: Caches is %t, and Disposable is %t", tt.key, caches, disposable)
			}
		}
	})
}

func TestLowest(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		sample, n := make([]candidate, random.IntN(40)), random.IntN(45)
		var want []uint64
		for i := range sample {
			sample[i].score = random.Uint64N(20)
			want = append(want, sample[i].score)
		}
		slices.Sort(want)
		want = want[:min(n, len(want))]
		got := lowest(sample, n)
		if !slices.EqualFunc(got, want, func(c candidate, score uint64) bool { return c.score == score }) {
			t.Fatalf("got %v, want the scores %v", got, want)
		}
	}
}
