package store_test

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// image holds the files of a directory, by name.
type image map[string][]byte

func imageOf(t *testing.T, disk vfs.FS, dir string) image {
	t.Helper()
	names, err := disk.List(dir)
	noError(t, err)
	files := make(image)
	for _, name := range names {
		file, err := disk.Open(disk.PathJoin(dir, name))
		noError(t, err)
		info, err := file.Stat()
		noError(t, err)
		files[name] = make([]byte, info.Size())
		_, err = io.ReadFull(file, files[name])
		noError(t, err, file.Close())
	}
	delete(files, "LOCK") // it is empty, and every attempt to open the store creates it
	return files
}

// disk returns a new disk that has the files in the directory "records".
func (files image) disk(t *testing.T) vfs.FS {
	t.Helper()
	disk := vfs.NewMem()
	noError(t, disk.MkdirAll("records", 0o755))
	for name, content := range files {
		file, err := disk.Create("records/"+name, vfs.WriteCategoryUnspecified)
		noError(t, err)
		_, err = file.Write(slices.Clone(content))
		noError(t, err, file.Close())
	}
	return disk
}

// storeState is a store that is not running, and what it has acknowledged.
type storeState struct {
	name  string
	files image
	want  map[string]kv.Record // a dropped key has no version
	// tails is set if the store has no sync mark. It has the offset at which the last syncs of a file begin.
	tails map[string]int
	// laterLogs has the unflushed logs other than the oldest.
	laterLogs map[string]bool
}

// workload writes, overwrites, deletes and drops keys.
type workload struct {
	rng     *rand.Rand
	version int
	want    map[string]kv.Record
}

func (w *workload) record(key string, size int) kv.Record {
	w.version++
	return put(key, fmt.Sprint(w.rng.Uint64())+strings.Repeat("v", size), w.version)
}

// ingestible returns a batch that the store writes as a table.
func (w *workload) ingestible() (batch []kv.Record) {
	for _, r := range ringOrder(1000)[:16] { // few other keys may lie between them
		batch = append(batch, w.record(string(r.Key), bulk.MinBytes/16))
	}
	return batch
}

func (w *workload) apply(t *testing.T, s kv.Store, batch ...kv.Record) {
	apply(t, s, batch...)
	for _, r := range batch {
		w.want[string(r.Key)] = r
	}
}

func (w *workload) write(t *testing.T, s kv.Store, writes, size int) {
	for range writes {
		key := fmt.Sprint("key-", w.rng.IntN(150))
		r, was := w.record(key, size), w.want[key]
		switch {
		case was.Tombstone:
			_, err := s.Drop([]kv.Entry{{Place: was.Place, Key: was.Key, Version: was.Version}})
			noError(t, err)
			w.want[key] = kv.Record{Place: was.Place, Key: was.Key}
		case w.rng.IntN(6) == 0:
			w.apply(t, s, tombstone(key, w.version))
		default:
			w.apply(t, s, r)
		}
	}
}

// flushGate is a file system whose flushes can be held up.
type flushGate struct {
	vfs.FS
	opens atomic.Pointer[chan struct{}]
}

func (g *flushGate) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if opens := g.opens.Load(); opens != nil && category == "pebble-memtable-flush" {
		<-*opens
	}
	return g.FS.Create(name, category)
}

// storeStates takes a store through its life, and returns what each way of ending it leaves behind.
func storeStates(t *testing.T, rng *rand.Rand, large bool) (states []storeState) {
	disk, opts := newCutDisk(), manualOptions()
	gate := &flushGate{FS: disk}
	opts.FS = gate
	w := workload{rng: rng, want: make(map[string]kv.Record)}
	add := func(name, dir string, tails map[string]int) {
		files := imageOf(t, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng}), dir)
		if tails != nil {
			delete(files, "synced")
		}
		states = append(states, storeState{fmt.Sprintf("%s (large writes: %v)", name, large), files, maps.Clone(w.want), tails, store.LaterLogs(files.disk(t), "records")})
	}
	s := openPebble(t, "records", opts)
	write := func() {
		w.write(t, s, 35, 100)
		if large {
			w.write(t, s, 5, 40_000) // each spans blocks of the log
		}
		w.write(t, s, 35, 100)
	}
	noError(t, s.SetBirth(7))
	// The synced offset in a record can be behind by one sync. In a log's first block, two later
	// writes therefore prove a sync. Elsewhere it takes five; see laterSyncs.
	w.write(t, s, 3, 100)
	tails := store.SyncedBytes(disk, "records")
	w.write(t, s, 2, 100)
	add("killed early without a mark", "records", tails)
	write()
	add("killed before any flush", "records", nil)
	noError(t, s.Compact())
	write()
	beforeLastFlush := store.SyncedBytes(disk, "records")
	noError(t, s.Flush())
	write() // to a reused log
	tails = store.SyncedBytes(disk, "records")
	maps.Copy(tails, beforeLastFlush)
	w.write(t, s, 5, 100)
	add("killed", "records", nil)
	add("killed without a mark", "records", tails)
	noError(t, s.CopyTo("backup"))
	add("backed up", "backup", nil)
	noError(t, s.Close())
	add("stopped", "records", nil)

	s = openPebble(t, "records", opts)
	write()
	noError(t, s.Abandon())
	s = openPebble(t, "records", opts)
	add("restarted without a mark", "records", map[string]int{})
	withoutOldLogs(states[len(states)-1].files) // Pebble is about to delete them
	if large {
		w.write(t, s, 35, 100)
		w.write(t, s, 5, 40_000)
		w.write(t, s, 30, 100)
		tails = store.SyncedBytes(disk, "records")
		w.write(t, s, 5, 100)
		opens := make(chan struct{})
		defer close(opens)
		gate.opens.Store(&opens)
		logged := s.LoggedBytes()
		w.apply(t, s, w.ingestible()...)
		if s.LoggedBytes()-logged > bulk.MinBytes {
			t.Fatal("the batch was not ingested")
		}
		// A batch that overlaps the memtable closes the log, and is recorded in the next one, so no file ends in a
		// possible torn tail. Any other batch is the last record of the manifest, and leaves the log open.
		if len(store.LaterLogs(disk, "records")) > 0 {
			clear(tails)
		}
		add("killed during an ingestion without a mark", "records", tails)
		w.write(t, s, 5, 100)
		add("killed during an ingestion", "records", nil)
	}
	return states
}
