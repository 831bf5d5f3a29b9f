package direct

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestOnlyChangedKeysAreLeftToPebble(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 500, "old")
	d.wantAnswered(0, 600, 0)
	d.refresh()
	d.wantAnswered(0, 600, 600)

	d.set(0, 100, "new")
	d.wantAnswered(0, 100, 0)
	if got := d.answered(100, 600); got < 490 {
		t.Errorf("got answers for only %d of 500 unchanged keys", got)
	}
	d.refresh()
	d.wantAnswered(0, 600, 600)
	if d.check([]byte("a")) {
		t.Error("the Reader has answered for a key without its prefix")
	}
}

// A commit that forgets the other keys of its slot must not hide a batch that the list lacks.
func TestKeysShareASlot(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.reader.changes = make(changes, 1)
	d.set(0, 50, "old")
	d.refresh()
	for i := range 50 {
		d.set(i, i+1, "new")
		d.wantAnswered(0, i+1, 0)
	}
	d.refresh()
	d.set(0, 1, "newer")
	if got := d.answered(0, 50); got < 40 {
		t.Errorf("got answers for only %d of 49 unchanged keys", got)
	}
}

// listedBefore is a database that changes right after it has listed its tables.
type listedBefore struct {
	Database
	change func()
}

func (l listedBefore) SSTables(...pebble.SSTablesOption) ([][]pebble.SSTableInfo, error) {
	defer l.change()
	return l.Database.SSTables()
}

func TestChangesDuringARefresh(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 10, "old")
	d.reader.Refresh(t.Context(), listedBefore{d.DB, func() { d.set(0, 5, "new") }})
	d.wantAnswered(0, 10, 5)
	d.reader.Refresh(t.Context(), listedBefore{d.DB, func() {
		defer d.reader.Suspend()()
		d.must(d.DeleteRange(keyOf(5), keyOf(10), pebble.NoSync))
	}})
	d.wantAnswered(0, 10, 0)
}

func TestAllCompressionsAreRead(t *testing.T) {
	for _, settings := range []pebble.DBCompressionSettings{pebble.DBCompressionNone, pebble.DBCompressionFastest, pebble.DBCompressionGood} {
		d := openDatabase(t, testConfig(), func(o *pebble.Options) {
			o.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return settings })
		})
		d.set(0, 100, string(repeat('v', 100)))
		d.set(0, 100, string(repeat('w', 100)))
		d.compact()
		d.refresh()
		d.wantAnswered(0, 100, 100)
	}
}

func TestUnknownFormatIsLeftToPebble(t *testing.T) {
	for _, format := range []sstable.TableFormat{sstable.TableFormatPebblev4, sstable.TableFormatPebblev6} {
		d := openDatabase(t, testConfig(), nil)
		d.set(0, 100, "old")
		resume := d.reader.Suspend()
		d.must(d.Ingest(t.Context(), d.writeTable(format, func(w *sstable.Writer) {
			d.must(w.Set(keyOf(10), []byte("new")), w.Set(keyOf(19), []byte("new")))
		})))
		resume()
		d.refresh()
		d.wantAnswered(10, 20, 0)
		d.wantAnswered(0, 100, 90)
	}
}

func TestRangeDeletionLeavesOnlyItsKeysToPebble(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 100, "old")
	d.commit(func(b *pebble.Batch) {
		d.must(b.DeleteRange([]byte("a"), []byte("b"), nil), b.DeleteRange(keyOf(10), keyOf(20), nil), b.Set(keyOf(99), nil, nil))
	})
	d.wantAnswered(0, 100, 0)
	d.refresh()
	d.wantAnswered(10, 20, 0)
	d.wantAnswered(0, 100, 90)
}

// openManyTables returns a database whose last level has dozens of tables.
func openManyTables(t *testing.T, c Config, keys int) *database {
	d := openDatabase(t, c, func(o *pebble.Options) {
		for i := range o.TargetFileSizes {
			o.TargetFileSizes[i] = 2 << 10
		}
	})
	d.set(0, keys, "old")
	d.compact()
	d.refresh()
	return d
}

// With half of the memory, about half of the keys fall back, although a new table has to displace old ones.
func TestMemoryDegradesGradually(t *testing.T) {
	const keys = 4000
	d := openManyTables(t, testConfig(), keys)
	d.wantAnswered(0, keys, keys)
	limit := d.reader.changes.bytes() + d.reader.files.indexBytes()/2
	d.reader.config.MaxBytes = limit
	d.refresh()
	d.commit(func(b *pebble.Batch) { d.must(b.Delete(keyOf(0), nil), b.Delete(keyOf(keys-1), nil)) })
	d.must(d.Flush())
	d.refresh()
	if got := d.answered(0, keys); got < keys/4 || got > keys*6/10 {
		t.Errorf("got answers for %d of %d keys", got, keys)
	}
	if used := d.reader.changes.bytes() + d.reader.files.indexBytes(); used > d.reader.Reserved() || d.reader.Reserved() > limit {
		t.Errorf("got %d bytes in use and %d reserved, with a limit of %d", used, d.reader.Reserved(), limit)
	}
}

func TestMoreTablesThanOpenFiles(t *testing.T) {
	const keys = 4000
	c := testConfig()
	c.MaxFiles = 4
	d := openManyTables(t, c, keys)
	d.wantAnswered(0, keys, keys)
	if tables := len(d.tablePaths()); tables < 2*c.MaxFiles || d.openFiles() != 2 {
		t.Errorf("got %d open files of %d, want 2", d.openFiles(), tables)
	}
}

func TestLargeValuesKeepTheBlockCache(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 20, string(repeat('v', 20<<10))) // small when compressed
	d.refresh()
	d.wantAnswered(0, 20, 0)
	if got := d.reader.Reserved(); got > 20<<10 {
		t.Errorf("got %d reserved bytes for tables that the Reader does not serve", got)
	}
}

// An open file would keep its disk space, and could not be deleted on Windows.
func TestDeletedTablesAreClosed(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 100, "old")
	d.set(0, 100, "new")
	d.refresh()
	d.compact()
	d.TestOnlyWaitForCleaning()
	if got := d.openFiles(); got != 0 {
		t.Errorf("got %d open files after the compaction", got)
	}
	d.wantAnswered(0, 100, 0)
	d.refresh()
	d.wantAnswered(0, 100, 100)
}

// After Forget, an index in memory must not hide the corruption of its file.
func TestForget(t *testing.T) {
	d := openDatabase(t, testConfig(), nil)
	d.set(0, 10, "old")
	d.refresh()
	d.wantAnswered(0, 10, 10) // Pebble now has the table open too
	path := d.tablePaths()[0]
	info, err := d.config.FS.Stat(path)
	d.must(err)
	d.flip(path, 8*int(info.Size()-1))
	d.wantAnswered(0, 10, 10)
	d.reader.Forget()
	d.refresh()
	d.wantAnswered(0, 10, 0)
}

func TestRun(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		d := openDatabase(t, testConfig(), nil)
		var failing atomic.Bool
		d.reader.config.FS = failingFS{d.config.FS, &failing}
		var refusing atomic.Bool
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go d.reader.Run(ctx, d.DB, func(ctx context.Context) error {
			if refusing.Load() {
				return errors.New("refused")
			}
			return d.flush(ctx)
		})
		after := func(delay time.Duration, answers int) {
			t.Helper()
			time.Sleep(delay)
			synctest.Wait()
			d.wantAnswered(0, 100, answers)
		}
		d.set(0, 100, "old")
		after(0, 100)
		d.set(0, 100, "new")
		d.compact()
		after(0, 100)

		resume := d.reader.Suspend()
		after(3*settleTime, 0)
		d.must(d.DeleteRange(keyOf(0), keyOf(10), pebble.NoSync))
		refusing.Store(true)
		resume()
		after(3*settleTime, 0)
		refusing.Store(false)
		after(settleTime, 90)

		failing.Store(true)
		d.set(0, 100, "newer")
		after(0, 0)
		failing.Store(false)
		after(retryInterval, 100)
	})
}
