package store_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// Each part of a lost span ends by itself and for good, unless the store has found more corruption in that part.
func TestRefillInParts(t *testing.T) {
	opts, records := inMemory(manualOptions()), sampleRecords(100)
	writeTables(t, opts, records, 1)
	path := tablesOf(t, opts.FS)[0]
	flipBit(t, opts.FS, path, layoutOf(t, opts.FS, path).Data[5].Handle)
	s := openPebble(t, "records", opts)
	if _, err := contract.StoreOf(s).BeginRefill(ring.FullArc()); !errors.Is(err, kv.ErrCorrupt) {
		t.Fatalf("before the salvage: got %v, want kv.ErrCorrupt", err)
	}
	noError(t, s.Salvage())
	mark, err := contract.StoreOf(s).BeginRefill(ring.FullArc())
	noError(t, err)

	again := records[slices.IndexFunc(records, func(r kv.Record) bool { return arcset.Contains(s.Lost(), r.Place) })]
	part := ring.Arc{After: again.Place.Prev(), Through: again.Place}
	noError(t, s.SetRaw(store.DiskKey(again.Key), []byte("garbage")))
	_, _, _ = s.GetAt(again.Place, again.Key)
	if err := contract.StoreOf(s).EndRefill(part, mark); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("after more corruption: got %v, want kv.ErrCorrupt", err)
	}
	noError(t, contract.StoreOf(s).EndRefill(ring.Arc{After: part.Through, Through: part.After}, mark))
	noError(t, s.Close())

	s = openPebble(t, "records", opts)
	if !slices.Equal(s.Lost(), []ring.Arc{part}) {
		t.Fatalf("after a restart, the lost ranges are %v, want %v", s.Lost(), part)
	}
	_, _ = contract.StoreOf(s).BeginRefill(part) // removes the corrupt record, which no replica overwrites
	mark, err = contract.StoreOf(s).BeginRefill(part)
	noError(t, errors.Join(err, contract.StoreOf(s).EndRefill(part, mark)))
	if _, ok, err := s.GetAt(again.Place, again.Key); ok || err != nil {
		t.Errorf("the record that was given up: got %v, %v", ok, err)
	}
}

func TestScrubLooksPastTheCache(t *testing.T) {
	opts := inMemory(manualOptions())
	opts.CacheBytes = 256 << 20
	writeTables(t, opts, sampleRecords(100), 1)
	s := openPebble(t, "records", opts)
	_, err := s.Scrub(t.Context())
	noError(t, err)
	path := tablesOf(t, opts.FS)[0]
	flipBit(t, opts.FS, path, layoutOf(t, opts.FS, path).Data[5].Handle)
	if r, err := s.Scrub(t.Context()); err != nil || r.Corrupt > 0 || s.Metrics().CorruptRecords == 0 {
		t.Errorf("got %+v, %v and %d corrupt reads; want readable records in a corrupt file", r, err, s.Metrics().CorruptRecords)
	}
	noError(t, s.Salvage())
	wantTree(t, s, 100) // The cached records survive.
}

// A replica reads its lost spans until they stop changing, and a full disk can keep the corrupt block in place.
func TestReadingLostSpanDoesNotExtendIt(t *testing.T) {
	for block := 2; block < 10; block++ { // the first blocks hold metadata
		opts := inMemory(manualOptions())
		writeTables(t, opts, sampleRecords(100), 1)
		path := tablesOf(t, opts.FS)[0]
		flipBit(t, opts.FS, path, layoutOf(t, opts.FS, path).Data[block].Handle)
		s := openPebble(t, "records", opts)
		_, err := s.List(ring.FullArc(), kv.Cursor{}, 1<<20)
		noError(t, err)
		lost, _ := arcset.Split(s.Lost(), ring.FullArc())
		for _, arc := range lost {
			// The ends of key ranges and of the hash tree's leaves can divide a span anywhere.
			for bit := range ring.Bits {
				if from := arc.After.Add(ring.PowerOfTwo(bit)); ring.Between(arc.After, from, arc.Through) {
					_, err = s.Digest([]ring.Arc{{After: from, Through: arc.Through}})
					noError(t, err)
				}
			}
		}
		if got, _ := arcset.Split(s.Lost(), ring.FullArc()); len(lost) == 0 || !slices.Equal(got, lost) {
			t.Errorf("block %d: the lost ranges %v have grown", block, lost)
		}
	}
}
