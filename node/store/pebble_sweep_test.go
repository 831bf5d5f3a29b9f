package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	largeKeys       = 120
	largeValueBytes = 100 << 10
)

func smallAt(i int, version uint64) kv.Record {
	key := fmt.Append(nil, "key", i)
	return kv.Record{Place: ring.Hash(key), Key: key, Version: kv.Version{Time: version}}
}

// largeAt returns an incompressible record, which expires at time i+1.
func largeAt(i int) kv.Record {
	r := smallAt(i, 1)
	r.Value, r.Expires = make([]byte, largeValueBytes), int64(i+1)
	must(rand.NewChaCha8([32]byte{byte(i)}).Read(r.Value))
	return r
}

// openLarge returns a store whose logs have held all large records.
func openLarge(fs vfs.FS) *Pebble {
	opts := DefaultPebbleOptions()
	opts.FS, opts.BallastBytes, opts.CacheBytes, opts.MemTableBytes, opts.ScrubInterval = fs, 0, 1<<20, 8<<20, 0
	p := must(OpenPebble("records", opts))
	for i := range largeKeys {
		must(p.Apply([]kv.Record{largeAt(i)}))
	}
	return p
}

// openSettled is like openLarge, but leaves Pebble no compaction of its own to run.
func openSettled() *Pebble {
	p := openLarge(vfs.NewMem())
	must(0, p.Compact())
	time.Sleep(3*shrinkInterval + time.Second) // between two sweeps
	return p
}

func deleteFirst(p *Pebble, n int) {
	for i := range n {
		r := smallAt(i, 2)
		r.Tombstone = true
		must(p.Apply([]kv.Record{r}))
	}
}

func fileBytes(p *Pebble, suffix string) (size int64) {
	for _, name := range must(p.fs.List(p.dir)) {
		if info, err := p.fs.Stat(p.fs.PathJoin(p.dir, name)); err == nil && strings.HasSuffix(name, suffix) {
			size += info.Size()
		}
	}
	return size
}

func wantLargeFrom(t *testing.T, p *Pebble, first int) {
	t.Helper()
	for i := range largeKeys {
		want := largeAt(i)
		if i < first {
			want.Value = nil
		}
		if got, _, err := p.Get(want.Key); err != nil || !bytes.Equal(got.Value, want.Value) {
			t.Fatalf("key %d: got %d bytes, %v; want its %d bytes", i, len(got.Value), err, len(want.Value))
		}
	}
}

func TestQuietStoreReturnsDiskSpace(t *testing.T) {
	const removed = largeKeys - 10
	for name, remove := range map[string]func(*Pebble) *Pebble{
		"deleted": func(p *Pebble) *Pebble {
			deleteFirst(p, removed)
			return p
		},
		"overwritten": func(p *Pebble) *Pebble {
			for i := range removed {
				must(p.Apply([]kv.Record{smallAt(i, 2)}))
			}
			return p
		},
		"expired": func(p *Pebble) *Pebble {
			must(p.Expire(removed+1, largeKeys))
			return p
		},
		"deleted before a restart": func(p *Pebble) *Pebble {
			deleteFirst(p, removed)
			must(0, p.Close())
			return must(OpenPebble(p.dir, p.opts))
		},
		"compacted under a snapshot": func(p *Pebble) *Pebble {
			snapshot := p.Snapshot()
			deleteFirst(p, removed)
			must(0, errors.Join(p.Compact(), snapshot.Close()))
			return p
		},
		"deleted under a snapshot": func(p *Pebble) *Pebble {
			snapshot := p.Snapshot()
			deleteFirst(p, removed)
			time.Sleep(3 * sweepInterval)
			must(0, snapshot.Close())
			return p
		},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "deleted under a snapshot" && name != "overwritten" {
				testtier.FullOnly(t)
			}
			raced.Bubble(t, func(t *testing.T) {
				p := remove(openSettled())
				defer p.Close()
				defer p.Snapshot().Close() // a server always holds one
				time.Sleep(4 * sweepInterval)
				if got := fileBytes(p, ""); got > 2<<20 {
					t.Errorf("1 MB of records takes %d bytes", got)
				}
				wantLargeFrom(t, p, removed)
			})
		})
	}
}

func TestSweepWaitsUntilTheStoreIsQuiet(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := openSettled()
		defer p.Close()
		deleteFirst(p, largeKeys)
		outdated := []kv.Record{largeAt(0), largeAt(1), largeAt(2), largeAt(3)} // these cause no flush
		for range 3 * sweepInterval / time.Second {
			must(p.Apply(outdated))
			time.Sleep(time.Second)
		}
		busy := fileBytes(p, ".sst")
		time.Sleep(3 * sweepInterval)
		if quiet := fileBytes(p, ".sst"); busy < largeKeys*largeValueBytes || quiet > 1<<20 {
			t.Errorf("the tables have %d bytes under load and %d afterward, want a compaction only afterward", busy, quiet)
		}
	})
}

// Each write of a small key counts with the size of its large neighbors, but that estimate alone rewrites no table.
func TestSweepLeavesLiveDataAlone(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := openSettled()
		defer p.Close()
		before := p.Metrics()
		for i := range 500 {
			must(p.Apply([]kv.Record{smallAt(largeKeys+i%10, uint64(i+1))}))
		}
		time.Sleep(10 * sweepInterval)
		if m := p.Metrics(); m.Flushes != before.Flushes+1 || m.Compactions != before.Compactions {
			t.Errorf("got %d flushes and %d compactions, want 1 and 0", m.Flushes-before.Flushes, m.Compactions-before.Compactions)
		}
	})
}

// A sweep reads cold data, so it can be the first to meet a corrupt block.
func TestSweepMeetsCorruption(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := openSettled()
		deleteFirst(p, largeKeys-10)
		must(0, p.Close())
		victim, fs := largeAt(largeKeys-1), p.opts.FS
		for _, name := range must(fs.List(p.dir)) {
			file := must(fs.OpenReadWrite(fs.PathJoin(p.dir, name), vfs.WriteCategoryUnspecified))
			if at := bytes.Index(must(io.ReadAll(file)), victim.Value[:32]); at >= 0 {
				must(file.WriteAt([]byte{victim.Value[0] ^ 1}, int64(at)))
			}
			must(0, file.Close())
		}
		p.opts.CacheBytes = 0 // so that the store loads no versions
		p = must(OpenPebble(p.dir, p.opts))
		defer p.Close()
		time.Sleep(2 * maxSweepRest)
		if got := fileBytes(p, ".sst"); got > minReturnedBytes || len(p.Lost()) == 0 {
			t.Errorf("got %d bytes of tables and the lost ranges %v, want both a compaction and a loss", got, p.Lost())
		}
		if _, _, err := p.Get(victim.Key); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("the corrupt record: got %v, want ErrCorrupt", err)
		}
	})
}

func TestIdleStoreReturnsItsLogs(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		disk := vfs.NewCrashableMem()
		p := openLarge(disk)
		defer p.Close()
		must(0, must(disk.OpenDir("")).Sync())
		time.Sleep(shrinkInterval / 2)
		before := fileBytes(p, ".log")
		time.Sleep(2 * shrinkInterval)
		if after := fileBytes(p, ".log"); before < minReturnedBytes || after > 64<<10 {
			t.Errorf("the logs went from %d to %d bytes", before, after)
		}
		if got, want := p.Stats().DiskBytes, fileBytes(p, ""); max(got-want, want-got) > 64<<10 {
			t.Errorf("DiskBytes is %d, but the files have %d bytes", got, want)
		}
		deleteFirst(p, 1)
		opts := p.opts
		opts.FS = disk.CrashClone(vfs.CrashCloneCfg{})
		crashed := must(OpenPebble(p.dir, opts))
		defer crashed.Close()
		wantLargeFrom(t, crashed, 1)
	})
}

func TestSweepLeavesTheReserveAlone(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		reserve := uint64(DefaultPebbleOptions().ReserveBytes)
		p := openLarge(sizedDisk{vfs.NewMem(), reserve + reserve/4})
		defer p.Close()
		must(0, p.Compact())
		snapshot := p.Snapshot()
		deleteFirst(p, largeKeys)
		must(0, errors.Join(p.Compact(), snapshot.Close()))
		if _, useful, err := p.sweep(t.Context()); useful || !errors.Is(err, errNoRoom) {
			t.Errorf("a sweep without room has compacted: %v, %v", useful, err)
		}
	})
}
