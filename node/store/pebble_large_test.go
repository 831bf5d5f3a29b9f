package store

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

func openForLargeRecords(t *testing.T) *Pebble {
	t.Helper()
	opts := Manual(DefaultPebbleOptions())
	opts.FS, opts.MemTableBytes = vfs.NewMem(), 2<<20
	p, err := OpenPebble("records", opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	return p
}

// While compactions are behind, only the write of a large record waits, and not forever.
func TestLargeRecordWaitsForCompactions(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p, version := openForLargeRecords(t), kv.Version{Origin: 1}
		write := func(size int, want time.Duration) {
			t.Helper()
			version.Time += 1 << 16
			began := time.Now()
			_, err := p.Apply([]kv.Record{{Place: ring.Hash([]byte("key")), Key: []byte("key"), Value: make([]byte, size), Version: version}})
			if took := time.Since(began); err != nil || took != want {
				t.Fatalf("%d bytes with %d sublevels: took %v, want %v (error: %v)", size, p.sublevels(), took, want, err)
			}
		}
		for range minSublevels {
			write(100, 0)
			if err := p.Flush(); err != nil {
				t.Fatal(err)
			}
		}
		write(100, 0)
		write(largeBytes, 0)
		write(1<<20, maxLevel0Wait)
		if err := p.Compact(); err != nil {
			t.Fatal(err)
		}
		write(1<<20, 0)
	})
}

// A record just above a power of two does not get a buffer of twice its size.
func TestLargeBatchHasItsSize(t *testing.T) {
	p := openForLargeRecords(t)
	records := []kv.Record{{Key: []byte("key"), Value: make([]byte, 1<<20)}}
	b := p.newBatch(records, []slot{{}})
	defer b.Close()
	if err := put(b, DiskKey(records[0].Key), &records[0]); err != nil {
		t.Fatal(err)
	}
	if got := cap(b.Repr()); got > 1<<20+4096 {
		t.Errorf("got a buffer of %d bytes", got)
	}
}
