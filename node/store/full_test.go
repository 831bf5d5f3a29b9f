package store_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// fill writes until the disk is completely full. It takes no more than was free at the start, so it leaves the space
// that a store frees meanwhile by deleting its ballast file.
func fill(t testing.TB, dir string) (free func()) {
	t.Helper()
	name := filepath.Join(dir, "filler")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	usage, err := vfs.Default.GetDiskUsage(dir)
	noError(t, err)
	if _, err := f.Write(make([]byte, usage.AvailBytes)); !errors.Is(err, syscall.ENOSPC) {
		noError(t, err)
	}
	return func() {
		if err := os.Remove(name); err != nil {
			t.Error(err)
		}
	}
}

func diskOptions() store.PebbleOptions {
	opts := smallOptions()
	opts.ReserveBytes, opts.BallastBytes = 8<<20, 4<<20
	return opts
}

// writer writes key after key, and remembers which were acknowledged.
type writer struct {
	name  string
	acked []string
	full  atomic.Int64
}

func (w *writer) run(t *testing.T, s kv.Store, done <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-done:
			return
		default:
		}
		key := fmt.Sprintf("%s-%d", w.name, i)
		_, err := s.Apply([]kv.Record{put(key, string(make([]byte, 500)), 1)})
		switch {
		case err == nil:
			w.acked = append(w.acked, key)
		case errors.Is(err, kv.ErrStoreFull):
			w.full.Add(1)
			time.Sleep(time.Millisecond)
		default:
			t.Errorf("%s: %v", key, err)
			return
		}
	}
}

// Another program fills the disk to the last byte while clients write.
func TestSuddenlyFullDisk(t *testing.T) {
	disk := smallDisk(t, "64m")
	dir := filepath.Join(disk, "records")
	s := openPebble(t, dir, diskOptions())
	if got := s.Metrics().BallastBytes; got != 4<<20 {
		t.Fatalf("got %d bytes of ballast", got)
	}
	done := make(chan struct{})
	var writing sync.WaitGroup
	writers := make([]*writer, 8)
	for i := range writers {
		writers[i] = &writer{name: fmt.Sprint("writer-", i)}
		writing.Go(func() { writers[i].run(t, s, done) })
	}
	for range testtier.Pick(1, 3) {
		apply(t, s, put("before", "it was full", 1))
		free := fill(t, disk)
		waitFor(t, func() bool { return errors.Is(s.Writable(), kv.ErrStoreFull) })
		for _, w := range writers { // every write is rejected, and none hangs
			was := w.full.Load()
			waitFor(t, func() bool { return w.full.Load() > was })
		}
		if r, ok := get(t, s, "before"); !ok || string(r.Value) != "it was full" {
			t.Errorf("read on a full disk: got %+v, %v", r, ok)
		}
		if _, err := s.Apply([]kv.Record{put("k", "v", 1)}); !errors.Is(err, kv.ErrStoreFull) {
			t.Errorf("apply on a full disk: %v", err)
		}
		free()
		waitFor(t, func() bool { return s.Writable() == nil })
		if got := s.Metrics().BallastBytes; got != 4<<20 {
			t.Errorf("got %d bytes of ballast after there was room again", got)
		}
	}
	close(done)
	writing.Wait()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	again := openPebble(t, dir, diskOptions())
	for _, w := range writers {
		for _, key := range w.acked {
			if _, ok := get(t, again, key); !ok {
				t.Fatalf("%s was acknowledged and is gone", key)
			}
		}
		t.Logf("%s: %d acknowledged, %d refused", w.name, len(w.acked), w.full.Load())
	}
}

// Clients fill the disk. Their writes stop at the reserve, which still has space for records that are already committed
// elsewhere. Dropping records frees space. Pebble briefly uses the reserve whenever it rewrites tables.
func TestReserveIsKept(t *testing.T) {
	disk := smallDisk(t, "48m")
	opts := diskOptions()
	opts.MemTableBytes = 1 << 20
	// The disk may be full only because of a running compaction. The store then accepts writes again when that ends.
	var resumed atomic.Bool
	opts.Log = zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
		if strings.HasPrefix(message, "disk space is available again") {
			resumed.Store(true)
		}
	}))
	s := openPebble(t, filepath.Join(disk, "records"), opts)
	hasResumed := func() bool {
		s.Metrics() // waits for the lock under which the store resumes and then logs that
		return resumed.Load()
	}
	rng := rand.NewChaCha8([32]byte{})
	var keys []kv.Entry
	fillStore := func() {
		for {
			resumed.Store(false)
			wasFull := errors.Is(s.Writable(), kv.ErrStoreFull)
			value := make([]byte, 64<<10)
			_, _ = rng.Read(value) // never fails
			key := fmt.Sprint("key-", len(keys))
			_, err := s.Apply([]kv.Record{put(key, string(value), 1)})
			switch {
			case errors.Is(err, kv.ErrStoreFull):
				return
			case err != nil:
				t.Fatal(err)
			case wasFull && !hasResumed():
				t.Fatal("a new record was stored in the reserve")
			}
			keys = append(keys, entry(key, 1))
		}
	}
	var moved string
	waitFor(t, func() bool { // records that elections and reads copy to this store
		fillStore()
		resumed.Store(false)
		full := errors.Is(s.Writable(), kv.ErrStoreFull)
		moved = fmt.Sprint("moved-", rng.Uint64())
		done, err := s.Replace([]kv.Record{put(moved, strings.Repeat("v", 64<<10), 1)}, []kv.Version{{}})
		return err == nil && done[0] && full && !hasResumed()
	})
	dropped := 0
	waitFor(t, func() bool {
		n, err := s.Drop(keys)
		dropped += n
		return err == nil
	})
	if dropped != len(keys) {
		t.Errorf("dropped %d of %d", dropped, len(keys))
	}
	waitFor(t, func() bool { return s.Writable() == nil && s.Metrics().BallastBytes == opts.BallastBytes })
	if _, ok := get(t, s, moved); !ok {
		t.Error("a record that was moved is gone")
	}
}

// A server that restarts on a completely full disk opens its data directory and its store, and serves reads.
func TestOpenOnFullDisk(t *testing.T) {
	disk := smallDisk(t, "32m")
	path := filepath.Join(disk, "data")
	d := openDir(t, path, dirOptions())
	s := openPebble(t, d.RecordsPath(), diskOptions())
	for i := range 1000 {
		apply(t, s, put(fmt.Sprint("key-", i), "value", 1))
	}
	if err := errors.Join(s.Close(), d.Close()); err != nil {
		t.Fatal(err)
	}
	free := fill(t, disk)
	d = openDir(t, path, dirOptions())
	if got := d.Identity().Incarnation; got != 2 {
		t.Errorf("got incarnation %d, want 2", got)
	}
	s = openPebble(t, d.RecordsPath(), diskOptions())
	if _, ok := get(t, s, "key-999"); !ok {
		t.Error("key-999 is gone")
	}
	if _, err := s.Apply([]kv.Record{put("k", "v", 1)}); !errors.Is(err, kv.ErrStoreFull) {
		t.Errorf("apply on a full disk: %v", err)
	}
	free()
	waitFor(t, func() bool { return s.Writable() == nil })
	apply(t, s, put("k", "v", 1))
}

// fullFS is a file system whose writes fail for lack of space while full is set.
type fullFS struct {
	vfs.FS
	dir  string // selects the files that fail
	full atomic.Bool
	met  atomic.Int64 // writes that failed
}

type fullFile struct {
	vfs.File
	fs *fullFS
}

func (f *fullFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	if err != nil || !strings.HasPrefix(name, f.dir) {
		return file, err
	}
	return &fullFile{file, f}, nil
}

func (f *fullFS) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.ReuseForWrite(from, to, c)
	return &fullFile{file, f}, err
}

func (f *fullFile) Write(p []byte) (int, error) {
	if !f.fs.full.Load() {
		return f.File.Write(p)
	}
	f.fs.met.Add(1)
	n, err := f.File.Write(p[:len(p)/2])
	return n, errors.Join(err, syscall.ENOSPC)
}

// If the ballast is missing or too small, a write in flight waits for space. It neither fails nor stops the server.
func TestWriteInFlightWaitsForSpace(t *testing.T) {
	disk := &fullFS{FS: vfs.NewMem()}
	opts := smallOptions()
	opts.FS = disk
	s := openPebble(t, "records", opts)
	apply(t, s, put("before", "v", 1))
	disk.full.Store(true)
	done := make(chan error)
	go func() {
		_, err := s.Apply([]kv.Record{put("k", "v", 1)})
		done <- err
	}()
	waitFor(t, func() bool { return disk.met.Load() > 3 }) // it tried more than once
	select {
	case err := <-done:
		t.Fatalf("the write did not wait: %v", err)
	default:
	}
	if _, ok := get(t, s, "before"); !ok {
		t.Error("no read while a write waits")
	}
	disk.full.Store(false)
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, ok := get(t, s, "k"); !ok {
		t.Error("the write is gone")
	}
	waitFor(t, func() bool { return s.Writable() == nil })
}

// A failed sync must not be retried. The store reports the failure, and rejects all further calls.
func TestFailedSyncEndsTheStore(t *testing.T) {
	disk := &brokenFS{FS: vfs.NewMem()}
	opts := smallOptions()
	opts.FS = disk
	fatal := make(chan error, 10)
	opts.Fatal = func(err error) { fatal <- err }
	s, err := store.OpenPebble("records", opts)
	if err != nil {
		t.Fatal(err)
	}
	apply(t, s, put("k", "v", 1))
	disk.broken.Store(true)
	if _, err := s.Apply([]kv.Record{put("k", "v", 2)}); !errors.Is(err, kv.ErrStore) || !errors.Is(err, errBroken) {
		t.Errorf("got %v", err)
	}
	if err := <-fatal; !errors.Is(err, errBroken) {
		t.Errorf("reported %v", err)
	}
	disk.broken.Store(false)
	for name, err := range map[string]error{
		"writable": s.Writable(),
		"get":      second(s.Get([]byte("k"))),
		"apply":    last(s.Apply([]kv.Record{put("k", "v", 3)})),
		"drop":     last(s.Drop([]kv.Entry{entry("k", 2)})),
		"version":  last(s.Version([]byte("k"))),
	} {
		if !errors.Is(err, kv.ErrStore) {
			t.Errorf("%s: got %v, want a kv.ErrStore", name, err)
		}
	}
}

func last[T any](_ T, err error) error           { return err }
func second[T, U any](_ T, _ U, err error) error { return err }

var errBroken = errors.New("broken disk")

// brokenFS is a file system whose syncs fail while broken is set.
type brokenFS struct {
	vfs.FS
	broken atomic.Bool
}

type brokenFile struct {
	vfs.File
	fs *brokenFS
}

func (f *brokenFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	return &brokenFile{file, f}, err
}

func (f *brokenFile) Sync() error {
	if f.fs.broken.Load() {
		return errBroken
	}
	return f.File.Sync()
}

func (f *brokenFile) SyncData() error {
	if f.fs.broken.Load() {
		return errBroken
	}
	return f.File.SyncData()
}
