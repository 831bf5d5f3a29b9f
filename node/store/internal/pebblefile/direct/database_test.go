package direct

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// database is a Pebble database with a Reader, which the test refreshes itself.
type database struct {
	*pebble.DB
	t       *testing.T
	reader  *Reader
	config  Config
	adjust  func(*pebble.Options)
	options *pebble.Options
}

func testConfig() Config {
	return Config{
		FS: vfs.NewMem(), Dir: "db", Prefix: 'k', MemTableBytes: 128 << 10, CacheBytes: 8 << 20,
		MaxBytes: 4 << 20, SpareBytes: 4 << 20, MaxFiles: 1000, MaxBlockBytes: 8 << 10,
	}
}

func openDatabase(t *testing.T, c Config, adjust func(*pebble.Options)) *database {
	d := &database{t: t, config: c, adjust: adjust}
	d.open()
	t.Cleanup(d.close)
	return d
}

type silentLogger struct{ pebble.Logger }

func (silentLogger) Infof(string, ...any) {}

func (d *database) open() {
	o := &pebble.Options{
		FS: d.config.FS, FormatMajorVersion: pebble.FormatValueSeparation, MemTableSize: uint64(d.config.MemTableBytes),
		DisableAutomaticCompactions: true, L0StopWritesThreshold: 1000, DisableTableStats: true,
		Logger: silentLogger{pebble.DefaultLogger}, EventListener: &pebble.EventListener{FlushEnd: func(pebble.FlushInfo) {}},
	}
	o.Levels[0] = pebble.LevelOptions{FilterPolicy: bloom.FilterPolicy(10), BlockSize: 256, IndexBlockSize: 256}
	o.TargetFileSizes[0] = 4 << 10
	if d.adjust != nil {
		d.adjust(o)
	}
	d.reader = New(d.config)
	d.reader.Attach(o)
	o.EnsureDefaults()
	db, err := pebble.Open(d.config.Dir, o)
	d.must(err)
	d.reader.Opened(db)
	d.DB, d.options = db, o
}

func (d *database) close() {
	d.must(d.Close())
	d.reader.Close()
}

func (d *database) must(errs ...error) {
	d.t.Helper()
	if err := errors.Join(errs...); err != nil {
		d.t.Fatal(err)
	}
}

func (d *database) flush(context.Context) error { return d.Flush() }

func (d *database) refresh() (complete bool) {
	d.must(d.reader.Settle(d.t.Context(), d.flush))
	return d.reader.Refresh(d.t.Context(), d.DB)
}

func (d *database) commit(fill func(*pebble.Batch)) {
	b := d.NewBatch()
	fill(b)
	operations := b.Repr()
	d.must(b.Commit(pebble.NoSync))
	d.reader.Committed(operations)
	d.must(b.Close())
}

func keyOf(i int) []byte { return fmt.Appendf(nil, "k%04d", i) }

// set writes the keys from first up to end, and flushes them.
func (d *database) set(first, end int, value string) {
	d.commit(func(b *pebble.Batch) {
		for i := first; i < end; i++ {
			d.must(b.Set(keyOf(i), append(keyOf(i), value...), nil))
		}
	})
	d.must(d.Flush())
}

func (d *database) compact() { d.must(d.Compact(d.t.Context(), []byte("a"), []byte("z"), false)) }

// writeTable writes a table for an ingestion, and returns its path.
func (d *database) writeTable(format sstable.TableFormat, fill func(*sstable.Writer)) []string {
	file, err := d.config.FS.Create("ingested.sst", vfs.WriteCategoryUnspecified)
	d.must(err)
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(file), d.options.MakeWriterOptions(0, format))
	fill(w)
	d.must(w.Close())
	return []string{"ingested.sst"}
}

func (d *database) tablePaths() (paths []string) {
	levels, err := d.SSTables()
	d.must(err)
	for _, info := range slices.Concat(levels...) {
		paths = append(paths, d.config.FS.PathJoin(d.config.Dir, info.BackingSSTNum.String()+".sst"))
	}
	return paths
}

// flip inverts one bit of a file in place. Its position is taken modulo the file's size.
func (d *database) flip(path string, bit int) {
	file, err := d.config.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	d.must(err)
	info, err := file.Stat()
	d.must(err)
	b, at := make([]byte, 1), int64(bit/8)%info.Size()
	_, err = file.ReadAt(b, at)
	d.must(err)
	b[0] ^= 1 << (bit % 8)
	_, err = file.WriteAt(b, at)
	d.must(err, file.Close())
}

// describe turns the result of a read into text.
func describe(value []byte, closer io.Closer, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	defer closer.Close()
	return string(value)
}

// check compares the Reader with Pebble, and reports whether the Reader has answered.
func (d *database) check(key []byte) (answered bool) {
	d.t.Helper()
	value, closer, err := d.reader.Get(key)
	if err == ErrUnsure {
		return false
	}
	if got, want := describe(value, closer, err), describe(d.Get(key)); got != want {
		d.t.Fatalf("%s: got %.40q, want %.40q", key, got, want)
	}
	return true
}

// answered checks the keys from first up to end, and returns for how many the Reader has answered.
func (d *database) answered(first, end int) (n int) {
	d.t.Helper()
	for i := first; i < end; i++ {
		if d.check(keyOf(i)) {
			n++
		}
	}
	return n
}

func (d *database) wantAnswered(first, end, want int) {
	d.t.Helper()
	if got := d.answered(first, end); got != want {
		d.t.Fatalf("got answers for %d of the keys from %d to %d, want %d", got, first, end, want)
	}
}

func (d *database) openFiles() (n int) {
	d.reader.files.mu.Lock()
	defer d.reader.files.mu.Unlock()
	for _, f := range d.reader.files.byName {
		if f.handle != nil {
			n++
		}
	}
	return n
}

// failingFS fails to open tables while its flag is set.
type failingFS struct {
	vfs.FS
	failing *atomic.Bool
}

func (f failingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	if f.failing.Load() && strings.HasSuffix(name, ".sst") {
		return nil, os.ErrPermission
	}
	return f.FS.Open(name, opts...)
}

func repeat(b byte, n int) []byte { return bytes.Repeat([]byte{b}, n) }
