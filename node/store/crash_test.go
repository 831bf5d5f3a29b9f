package store_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// Each step runs a large change, live writes and maintenance at the same time, and may cut the power at any disk
// operation. The records must match a model, and the hash tree, the time index and the census must match the records.
func TestMixedChangesAndPowerCuts(t *testing.T) {
	for seed := range testtier.Pick[uint64](1, 20) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := newMixture(t, seed)
			for range testtier.Pick(5, 25) {
				m.step()
			}
			noError(t, last(m.store.Expire(math.MaxInt64, math.MaxInt)))
			if left := m.store.Stats().Expiring; left != 0 {
				t.Errorf("%d values never expire", left)
			}
		})
	}
}

type mixture struct {
	t     *testing.T
	rng   *rand.Rand
	opts  store.PebbleOptions
	store *store.Pebble
	model kv.Store
	keys  []kv.Record // in the store's order
	live  []kv.Record // other keys among those, which the model lacks

	acknowledged atomic.Int64 // the version of the live keys
	untilCut     atomic.Int64 // disk operations
	cuts         chan powerCut
}

type powerCut struct {
	disk         *vfs.MemFS
	acknowledged int64
}

func newMixture(t *testing.T, seed uint64) *mixture {
	m := &mixture{t: t, rng: rand.New(rand.NewPCG(seed, 0)), opts: manualOptions(), model: store.NewMemory(), cuts: make(chan powerCut, 1)}
	m.opts.MemTableBytes = 1 << 20
	if seed%3 == 2 {
		m.opts.Sync = store.SyncNever
	}
	for range 1200 {
		m.keys = append(m.keys, slotted(put(censusKey(m.rng), "", 1)))
	}
	slices.SortFunc(m.keys, func(a, b kv.Record) int { return a.Place.Compare(b.Place) })
	m.keys = slices.CompactFunc(m.keys, func(a, b kv.Record) bool { return a.Place == b.Place })
	for i := range 2 {
		m.live = append(m.live, slotted(put(fmt.Sprint("live ", seed, i), "", 1)))
	}
	m.open(newCutDisk())
	return m
}

func (m *mixture) open(disk *cutDisk) {
	crash := vfs.CrashCloneCfg{UnsyncedDataPercent: 100 * m.rng.IntN(2), RNG: rand.New(rand.NewPCG(0, 0))}
	m.opts.FS = errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpFileWrite {
			return nil
		}
		if left := m.untilCut.Add(-1); left == 0 {
			acknowledged := m.acknowledged.Load()
			m.cuts <- powerCut{disk.CrashClone(crash), acknowledged}
		}
		return nil
	}))
	m.store = openPebble(m.t, "records", m.opts)
}

// randomChange returns a change that is usually large enough for an ingestion or a range deletion.
func (m *mixture) randomChange() func(kv.Store) (any, error) {
	n, value := []int{20, ingestible, ingestible, 2 * ingestible}[m.rng.IntN(4)], make([]byte, 2000)
	batch, stored := slices.Clone(m.keys[m.rng.IntN(len(m.keys)-n):][:n]), make([]kv.Version, n)
	indexed := m.rng.IntN(2) == 0 // entries of the time index make Pebble ingest through its log
	for i := range batch {
		r := &batch[i]
		r.Version, r.Value = version(1+m.rng.IntN(1000)), value
		if kind := m.rng.IntN(8); indexed && kind == 0 {
			r.Tombstone, r.Value = true, nil
		} else if indexed && kind == 1 {
			r.Expires = 1 + m.rng.Int64N(100)
		}
		stored[i], _ = m.model.VersionAt(r.Place, r.Key)
	}
	page, now := listEntries(m.t, m.model), m.rng.Int64N(100)
	page = page[m.rng.IntN(len(page)/2+1):]
	switch m.rng.IntN(6) {
	case 0:
		return func(s kv.Store) (any, error) { return s.Replace(batch, stored) }
	case 1, 2:
		return func(s kv.Store) (any, error) { return s.Drop(page[:min(len(page), 300)]) }
	case 3:
		return func(s kv.Store) (any, error) {
			keys, err := s.Expire(now, len(m.keys))
			return len(keys), err
		}
	}
	return func(s kv.Store) (any, error) { return s.Apply(batch) }
}

// writeLive writes the live keys, and reads other keys so that they enter the cache.
func (m *mixture) writeLive() (err error) {
	for round := range 8 {
		for i := range m.live {
			m.live[i].Version = version(int(m.acknowledged.Load()) + 1)
		}
		err = errors.Join(err, last(m.store.Apply(m.live)))
		m.acknowledged.Add(1)
		for i := round; i < len(m.keys); i += 40 {
			err = errors.Join(err, second(m.store.GetAt(m.keys[i].Place, m.keys[i].Key)))
		}
	}
	return err
}

func (m *mixture) step() {
	t, s := m.t, m.store
	recount := func() error { return errors.Join(s.DiscardCensus(), s.TakeCensus()) }
	maintain := []func() error{s.Checkpoint, s.Checkpoint, s.Recount, s.Flush, s.Compact, recount}[m.rng.IntN(6)]
	change, before, snapshot := m.randomChange(), m.read(m.model.GetAt, m.keys), s.Snapshot()
	if m.rng.IntN(2) == 0 { // a snapshot can prevent an excise
		noError(t, snapshot.Close())
		snapshot = nil
	}

	m.untilCut.Store(1 + m.rng.Int64N(60))
	var others sync.WaitGroup
	var liveErr, maintainErr error
	others.Go(func() { liveErr = m.writeLive() })
	others.Go(func() { maintainErr = maintain() })
	got, err := change(s)
	others.Wait()
	wasCut := m.untilCut.Swap(0) <= 0

	if snapshot != nil {
		seen := m.read(snapshot.GetAt, m.keys)
		noError(t, snapshot.Close())
		m.wantEither("the snapshot", seen, before, before)
	}
	want, modelErr := change(m.model)
	noError(t, err, liveErr, maintainErr, modelErr)
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	after := m.read(m.model.GetAt, m.keys)
	m.wantEither("the store", m.read(s.GetAt, m.keys), after, after)
	m.wantEither("the store", m.read(s.GetAt, m.live), m.live, m.live)
	if wasCut {
		m.restart(<-m.cuts, before, after)
	}
	wantCensus(t, m.store, m.rng)
	noError(t, indexError(m.store), treeError(m.store)) // last, because a scrub corrects what it finds
}

// restart continues with what has survived a power cut between two states of the model.
func (m *mixture) restart(cut powerCut, before, after []kv.Record) {
	noError(m.t, m.store.Close())
	m.open(&cutDisk{MemFS: cut.disk})
	kept := m.read(m.store.GetAt, m.keys)
	if m.opts.Sync == store.SyncAlways {
		m.wantEither("the restarted store", kept, before, after)
		for _, r := range m.read(m.store.GetAt, m.live) {
			if r.Version.Millis() < cut.acknowledged {
				m.t.Fatalf("a live key has version %v, but %d was acknowledged", r.Version, cut.acknowledged)
			}
		}
	}
	m.acknowledged.Store(m.read(m.store.GetAt, m.live)[0].Version.Millis())
	m.model = store.NewMemory()
	apply(m.t, m.model, slices.DeleteFunc(kept, func(r kv.Record) bool { return r.Version.IsZero() })...)
	noError(m.t, m.store.TakeCensus())
}

func (m *mixture) read(get func(ring.ID, []byte) (kv.Record, bool, error), keys []kv.Record) []kv.Record {
	records := make([]kv.Record, len(keys))
	for i, key := range keys {
		var err error
		if records[i], _, err = get(key.Place, key.Key); err != nil {
			m.t.Fatal(err)
		}
	}
	return records
}

func (m *mixture) wantEither(what string, got, one, other []kv.Record) {
	m.t.Helper()
	for i, r := range got {
		if !equal(r, one[i]) && !equal(r, other[i]) {
			m.t.Fatalf("%s has version %v of key %d, want %v or %v", what, r.Version, i, one[i].Version, other[i].Version)
		}
	}
}
