package store_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// wantTree fails unless the hash tree exactly matches a scan of the records.
func wantTree(t testing.TB, s *store.Pebble, records int) {
	t.Helper()
	if err := treeError(s); err != nil {
		t.Error(err)
	}
	if n := s.Stats().Records; n != int64(records) {
		t.Errorf("got %d records, want %d", n, records)
	}
}

func treeError(s *store.Pebble) error {
	sums, err := s.Digest([]ring.Arc{ring.FullArc()})
	if err != nil {
		return err
	}
	entries, err := s.List(ring.FullArc(), kv.Cursor{}, 1<<30)
	if err != nil {
		return err
	}
	if want := summary(entries); sums[0] != want {
		return fmt.Errorf("the tree says %+v, the records %+v", sums[0], want)
	}
	r, err := s.Scrub(context.Background())
	if err == nil && (r.Corrected > 0 || r.Corrupt > 0 || r.Records != int64(len(entries))) {
		err = fmt.Errorf("scrubbed %d records: %+v", len(entries), r)
	}
	return err
}

// churn applies and drops records among n keys, for a while.
func churn(s kv.Store, rng *rand.Rand, n, rounds int, stopped *atomic.Bool) error {
	for range rounds {
		if stopped.Load() {
			return nil
		}
		batch := make([]kv.Record, 1+rng.IntN(40))
		for i := range batch {
			batch[i] = put(fmt.Sprint("key-", rng.IntN(n)), "value", 1+rng.IntN(1<<20))
			batch[i].Tombstone = rng.IntN(8) == 0
			batch[i].Expires = batch[i].Version.Millis() % 3
		}
		if _, err := s.Apply(batch); err != nil {
			return err
		}
		if _, err := s.Expire(1+rng.Int64N(3), 30); err != nil {
			return err
		}
		if rng.IntN(3) > 0 {
			continue
		}
		drop := make([]kv.Entry, rng.IntN(40))
		for i := range drop {
			e := entry(fmt.Sprint("key-", rng.IntN(n)), 0)
			var err error
			if e.Version, err = s.VersionAt(e.Place, e.Key); err != nil {
				return err
			}
			drop[i] = e
		}
		if _, err := s.Drop(drop); err != nil {
			return err
		}
	}
	return nil
}

// After a power failure, the hash tree and the time index match the surviving records. The failure occurs while leaves
// are split, checkpoints are written, and records in the same blocks are added and dropped.
func TestPowerCutLeavesTheTreeExact(t *testing.T) {
	seeds := uint64(40)
	if raced.Enabled {
		seeds = 10
	}
	seeds = testtier.Pick(2, seeds)
	for seed := range seeds {
		rng := rand.New(rand.NewPCG(seed, 0))
		disk := newCutDisk()
		opts := smallOptions()
		opts.Sync, opts.FS, opts.MemTableBytes = []store.SyncMode{store.SyncAlways, store.SyncNever}[seed%2], disk, 64<<10
		s := openPebble(t, "records", opts)
		var stopped atomic.Bool
		var writers sync.WaitGroup
		for w := range 4 {
			rng := rand.New(rand.NewPCG(seed, uint64(w+1)))
			writers.Go(func() {
				if err := churn(s, rng, 1500, 1<<30, &stopped); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Go(func() {
			for !stopped.Load() {
				if err := s.Checkpoint(); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Millisecond)
			}
		})
		for enough := rng.Int64N(1100); s.Stats().Records < enough; {
			runtime.Gosched()
		}
		kept := disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 30, 100}[rng.IntN(3)], RNG: rng})
		stopped.Store(true)
		writers.Wait()
		if err := treeError(s); err != nil {
			t.Errorf("seed %d, before the cut: %v", seed, err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		var log strings.Builder
		opts.FS, opts.Log = kept, zerolog.New(&log).Level(zerolog.InfoLevel)
		after := openPebble(t, "records", store.Manual(opts))
		if err := errors.Join(indexError(after), treeError(after)); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		if strings.Contains(log.String(), "built the missing hash tree") {
			t.Errorf("seed %d: the tree was made anew: %s", seed, &log)
		}
	}
}

// The depth of the tree follows the number of records, even if all their positions are close together.
func TestTreeFollowsTheRecords(t *testing.T) {
	opts := smallOptions()
	opts.Sync, opts.FS = store.SyncNever, vfs.NewMem()
	s := openPebble(t, "records", opts)
	if s.Leaves() != 1 {
		t.Errorf("an empty store has %d leaves", s.Leaves())
	}
	records := ringOrder(20_000)
	apply(t, s, records...)
	waitFor(t, func() bool { return s.Leaves() >= 256 })
	wantTree(t, s, len(records))
	var drop []kv.Entry
	for _, r := range records[100:] {
		drop = append(drop, kv.Entry{Place: r.Place, Key: r.Key, Version: r.Version})
	}
	if n, err := s.Drop(drop); n != len(drop) || err != nil {
		t.Fatal(n, err)
	}
	if err := s.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if n := s.Leaves(); n > 31 {
		t.Errorf("100 records have %d leaves", n)
	}
	wantTree(t, s, 100)
}

// After Close or a crash, a store loads its tree from the checkpoint and the journal. If the tree is missing or
// corrupt, the store rebuilds it and logs that.
func TestTreeSurvivesRestart(t *testing.T) {
	testtier.FullOnly(t)
	for _, test := range []struct {
		name string
		end  func(s *store.Pebble) error
		log  string // the expected log message of the next start
	}{
		{"closed", (*store.Pebble).Close, ""},
		{"abandoned", (*store.Pebble).Abandon, "brought the hash tree up to date"},
		{"checkpoint and more", func(s *store.Pebble) error {
			_, err := s.Apply([]kv.Record{put("one", "more", 1)})
			return errors.Join(s.Checkpoint(), err, s.Abandon())
		}, ""},
		{"of format 1", func(s *store.Pebble) error { return errors.Join(s.MakeOld(), s.Abandon()) }, "built the missing hash tree"},
		{"damaged page", func(s *store.Pebble) error {
			return errors.Join(s.Checkpoint(), s.SpoilTree('t'), s.Abandon())
		}, "its checksum does not match"},
		{"damaged checkpoint", func(s *store.Pebble) error { return errors.Join(s.SpoilTree('j'), s.Abandon()) }, "is corrupt"},
	} {
		t.Run(test.name, func(t *testing.T) {
			opts := manualOptions()
			opts.FS = vfs.NewMem()
			first := openPebble(t, "records", opts)
			apply(t, first, ringOrder(3000)...)
			if err := churn(first, rand.New(rand.NewPCG(1, 1)), 3000, 100, new(atomic.Bool)); err != nil {
				t.Fatal(err)
			}
			noError(t, first.Recount())
			if err := test.end(first); err != nil {
				t.Fatal(err)
			}
			var log strings.Builder
			opts.Log = zerolog.New(&log).Level(zerolog.InfoLevel)
			second := openPebble(t, "records", opts)
			if err := indexError(second); err != nil {
				t.Error(err)
			}
			if got := log.String(); test.log == "" && got != "" || !strings.Contains(got, test.log) {
				t.Errorf("got the log %q, want %q in it", got, test.log)
			}
			if err := treeError(second); err != nil {
				t.Error(err)
			}
			if second.Leaves() < 16 {
				t.Errorf("%d leaves", second.Leaves())
			}
			apply(t, second, put("another", "", 1))
			if err := errors.Join(treeError(second), second.Abandon()); err != nil {
				t.Error(err)
			}
			third := openPebble(t, "records", opts)
			if err := treeError(third); err != nil {
				t.Error(err)
			}
		})
	}
}

// A corrupt record leaves the tree when a read or a scrub finds it, and returns with the next write.
func TestScrubFindsCorruption(t *testing.T) {
	opts := manualOptions()
	opts.FS = vfs.NewMem()
	s := openPebble(t, "records", opts)
	records := ringOrder(1000)
	apply(t, s, records...)
	noError(t, s.Recount())
	if err := s.SetRaw(store.DiskKey(records[3].Key), []byte("spoilt")); err != nil {
		t.Fatal(err)
	}
	r, err := s.Scrub(t.Context())
	if want := (store.ScrubReport{Records: 999, Corrupt: 1, Corrected: 1}); err != nil || r != want {
		t.Errorf("got %+v, %v, want %+v", r, err, want)
	}
	if got := s.Metrics().TreeErrors; got != 1 {
		t.Errorf("got %d tree errors, want 1", got)
	}
	sums, err := s.Digest([]ring.Arc{ring.FullArc()})
	if want := summary(inArc(append(records[:3:3], records[4:]...), ring.FullArc())); err != nil || sums[0] != want {
		t.Errorf("got %+v, %v, want %+v", sums, err, want)
	}
	apply(t, s, records[3])
	wantTree(t, s, len(records))
}

// whenLogged is a log that calls a function at the first line that contains some words, before the logging call
// returns.
type whenLogged struct {
	words string
	do    func()
	once  sync.Once
}

func (w *whenLogged) Write(line []byte) (int, error) {
	if strings.Contains(string(line), w.words) {
		w.once.Do(w.do)
	}
	return len(line), nil
}

// A checkpoint merges leaves that have become small. It must not merge a leaf that is being recounted, because
// concurrent writes would then be counted twice.
func TestCheckpointWhileALeafIsCounted(t *testing.T) {
	opts, log := manualOptions(), &whenLogged{words: "corrupt record"}
	opts.FS, opts.Log = vfs.NewMem(), zerolog.New(log)
	s := openPebble(t, "records", opts)
	records := ringOrder(1000)
	apply(t, s, records...)
	noError(t, s.Recount())
	var drop []kv.Entry
	for _, r := range records[:970] {
		drop = append(drop, kv.Entry{Place: r.Place, Key: r.Key, Version: r.Version})
	}
	if _, err := s.Drop(drop); err != nil {
		t.Fatal(err)
	}
	// Corrupt a record in the last leaf. After any other leaf, the scrub would recount the merged leaf and hide the bug.
	if err := s.SetRaw(store.DiskKey(records[990].Key), []byte("spoilt")); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	log.do = func() {
		go func() { done <- s.Checkpoint() }()
		select {
		case err := <-done:
			done <- err
		case <-time.After(100 * time.Millisecond): // the checkpoint waits, as it should
		}
		apply(t, s, records[969])
	}
	if _, err := s.Scrub(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if r, err := s.Scrub(t.Context()); r != (store.ScrubReport{Records: 30, Corrupt: 1}) || err != nil {
		t.Errorf("scrubbed again: %+v, %v", r, err)
	}
}
