package store_test

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

var powerCuts = flag.Int("damage.cuts", testtier.Pick(cutsPerRun, 100), "number of power cuts for each sync mode in TestPowerCutAtAnyPoint")

const cutsPerRun = 10

// A power failure never needs an operator, and loses no acknowledged write in the default mode. It strikes before any
// operation that changes the disk, also while a store is created, recovers from the previous failure, or closes.
func TestPowerCutAtAnyPoint(t *testing.T) {
	tally := make(spoil.Tally)
	for mode := store.SyncAlways; mode <= store.SyncNever; mode++ {
		var from cutResult
		for run := range uint64(*powerCuts / cutsPerRun) {
			seed := *damageSeed + run
			if run%4 == 0 {
				from = cutResult{disk: vfs.NewCrashableMem(), acknowledged: make(map[string]kv.Version)}
			}

			cuts := runWithPowerCuts(t, from, seed, mode)
			for i, cut := range cuts {
				tally.Add(cut.before, mode.String())
				if err := cut.check(mode, i%5 == 4); err != nil {
					t.Fatalf("seed %d, --sync %v, before an operation on %s: %v\n%v", seed, mode, cut.before, err, cut.disk)
				}
			}
			from = cuts[0]
		}
	}
	t.Log(tally)
}

// cutResult is what a power failure has left.
type cutResult struct {
	disk         *vfs.MemFS
	before       string // the file of the next operation
	acknowledged map[string]kv.Version
}

// cutSampler draws power cuts from the operations on a disk.
type cutSampler struct {
	disk *cutDisk

	mu           sync.Mutex
	rng          *rand.Rand
	acknowledged map[string]kv.Version
	operations   int
	cuts         [cutsPerRun]cutResult
}

func (c *cutSampler) observe(op errorfs.Op) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Ordinary writes would crowd out the rarer operations.
	ordinary := op.Kind == errorfs.OpFileWriteAt || op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".log")
	if op.Kind.ReadOrWrite() == errorfs.OpIsRead || ordinary && c.rng.IntN(4) > 0 {
		return nil
	}
	slot := c.operations // reservoir sampling
	c.operations++
	if slot >= len(c.cuts) {
		slot = c.rng.IntN(c.operations)
	}
	if slot < len(c.cuts) {
		kept := vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 30, 50, 80, 100}[c.rng.IntN(5)], RNG: c.rng}
		c.cuts[slot] = cutResult{c.disk.CrashClone(kept), path.Base(op.Path), maps.Clone(c.acknowledged)}
	}
	return nil
}

func (c *cutSampler) acknowledge(batch []kv.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range batch {
		if r.Version.Newer(c.acknowledged[string(r.Key)]) {
			c.acknowledged[string(r.Key)] = r.Version
		}
	}
}

// runWithPowerCuts continues after a power cut with concurrent writes, flushes and an ingestion.
func runWithPowerCuts(t *testing.T, from cutResult, seed uint64, mode store.SyncMode) []cutResult {
	sampler := &cutSampler{disk: &cutDisk{MemFS: from.disk}, rng: rand.New(rand.NewPCG(seed, uint64(mode))), acknowledged: from.acknowledged}
	opts := store.WithSmallManifests(smallOptions())
	opts.Sync, opts.SyncEvery, opts.MemTableBytes = mode, time.Millisecond, 128<<10
	opts.FS = errorfs.Wrap(sampler.disk, errorfs.InjectorFunc(sampler.observe))
	s, err := store.OpenPebble("records", opts)
	noError(t, err)
	var writers sync.WaitGroup
	for writer := range uint64(3) {
		writers.Go(func() {
			w := workload{rng: rand.New(rand.NewPCG(seed, 10+writer)), version: int(seed-*damageSeed) * 1000}
			for i := range 30 {
				batch := []kv.Record{w.record(fmt.Sprint(writer, "-", w.rng.IntN(20)), w.rng.IntN(1<<(7+w.rng.IntN(10))))}
				if writer == 0 && i == int(seed%30) {
					batch = w.ingestible()
				}
				if _, err := s.Apply(batch); err != nil {
					t.Error(err)
					return
				}
				sampler.acknowledge(batch)
			}
		})
	}
	writers.Wait()
	noError(t, s.Close())
	return sampler.cuts[:]
}

// check opens a copy of the disk, possibly after an older release has used it.
func (c cutResult) check(mode store.SyncMode, olderFirst bool) (err error) {
	opts := manualOptions()
	opts.FS = c.disk.CrashClone(vfs.CrashCloneCfg{})
	if olderFirst {
		if err := store.UseWithoutMark(opts.FS, "records"); err != nil {
			return err
		}
	}
	s, err := store.OpenPebble("records", opts)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Abandon()) }()
	for key, want := range c.acknowledged {
		got, err := s.Version([]byte(key))
		if err != nil || mode == store.SyncAlways && want.Newer(got) {
			return fmt.Errorf("%s: got version %v (%v), but %v was acknowledged", key, got, err, want)
		}
	}
	if err := treeError(s); err != nil || len(s.Lost()) > 0 {
		return fmt.Errorf("the ranges %v are damaged: %v", s.Lost(), err)
	}
	return nil
}
