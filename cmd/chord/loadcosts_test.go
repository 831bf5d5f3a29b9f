package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// The disk space of a record needs no growth of the stores, and is a little more than the record takes in real tables.
func TestRecordSpaceOnDisk(t *testing.T) {
	for valueBytes, keys := range map[int]int{100: 4000, 1000: 600} {
		records, random := make([]node.Record, keys), rand.NewChaCha8([32]byte{})
		for i := range records {
			r := &records[i]
			r.Key, r.Value = fmt.Appendf(nil, "%020d", random.Uint64()), make([]byte, valueBytes)
			r.Place, r.Version = ring.Hash(r.Key), node.Version{Time: 1 << 60, Origin: random.Uint64()}
			_, _ = random.Read(r.Value)
			_, _ = random.Read(r.Request[:])
		}
		// The store ingests a sorted batch. Other writes also enter its list of recent writes, whose size has a fixed limit.
		slices.SortFunc(records, func(a, b node.Record) int { return a.Place.Compare(b.Place) })
		actual := float64(tableBytes(t, records)) / float64(keys)
		got, err := recordSpace("pebble", 20, valueBytes, ringUsage{})
		if err != nil || got < actual || got > 1.4*actual {
			t.Errorf("%d-byte values: got %v, %v, but a record takes %.0f bytes", valueBytes, got, err, actual)
		}
	}
}

// tableBytes stores records, and returns the size of Pebble's tables.
func tableBytes(t *testing.T, records []node.Record) (sum int64) {
	dir, opts := t.TempDir(), store.DefaultPebbleOptions()
	opts.CacheBytes, opts.MemTableBytes, opts.ReserveBytes, opts.BallastBytes = 1<<20, 4<<20, 0, 0
	for _, batch := range [][]node.Record{records, nil} { // opening the store again flushes its log
		s, err := store.OpenPebble(dir, opts)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Apply(batch); err != nil {
			t.Fatal(err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	tables, _ := filepath.Glob(filepath.Join(dir, "*.sst"))
	for _, name := range tables {
		if info, err := os.Stat(name); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func TestRecordSpaceInMemory(t *testing.T) {
	if got, err := recordSpace("memory", 20, 1000, ringUsage{records: 10, memory: 11_500}); got != 1150 || err != nil {
		t.Errorf("got %v, %v, want 1150", got, err)
	}
	for _, grown := range []ringUsage{{records: -10, memory: 5}, {records: 10, memory: 5000}} {
		if got, err := recordSpace("memory", 20, 1000, grown); err == nil {
			t.Errorf("after %+v: got %v, want an error", grown, got)
		}
	}
}
