package pebblefile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
)

// Open opens a verified store. Pebble rejects a missing or truncated table before it changes anything, but does not
// report that as corruption.
func (f *Closed) Open(o *pebble.Options) (*pebble.DB, error) {
	db, err := pebble.Open(f.dir, o)
	if errors.Is(err, pebble.ErrDBNotPristine) { // only a log has records, and no mark says so
		return nil, f.corrupt("marker.format-version.*", "is missing")
	}
	if err != nil && !platform.IsNoSpace(err) {
		return nil, cmp.Or(f.findBrokenTable(), err)
	}
	return db, err
}

// VerifyTableSizes finds the missing or truncated table that Open would reject, without replaying the logs.
func (f *Closed) VerifyTableSizes() error {
	o := f.options()
	o.FS, o.ReadOnly = tablesFS{ReadFS{f.disk}}, true
	db, err := pebble.Open(f.dir, o)
	if err != nil {
		return f.findBrokenTable() // Open handles other causes, such as a crash while the store was created
	}
	return db.Close()
}

// findBrokenTable returns the error for the first table of the manifest that cannot be opened, or nil if it finds none.
func (f *Closed) findBrokenTable() error {
	db, err := f.openTables()
	if err != nil {
		return nil // the caller has a better error
	}
	defer db.Close()
	for _, level := range db.DebugCurrentVersion().Levels { // DB.SSTables would fail at a missing table
		for table := range level.All() {
			name := TableFiles.Name(uint64(table.TableBacking.DiskFileNum))
			if err := f.checkTable(name, func(*sstable.Reader) error { return nil }); err != nil {
				return f.suspectManifest(name, err)
			}
		}
	}
	return nil
}

// suspectManifest adds the other possible cause to the error for a missing table or log. A manifest that has lost its
// end lists files that Pebble has since deleted. Only a mark that covers the whole manifest rules that out.
func (f *Closed) suspectManifest(name string, broken error) error {
	info, err := f.disk.Stat(f.found.ManifestFilename)
	covered := err == nil && f.mark.Manifest == Extent{Number: f.manifestNumber(), Bytes: info.Size()}
	if covered || slices.Contains(f.names, name) {
		return broken
	}
	return fmt.Errorf("%w, or the manifest %s, which lists that file, is corrupt or truncated", broken, f.found.ManifestFilename)
}

// options returns Pebble's options for an offline use of the store.
func (f *Closed) options() *pebble.Options {
	o := f.newOptions()
	o.FS = f.disk
	o.EnsureDefaults()
	return o
}

// openTables opens the database read-only and without its logs, even if tables are missing.
func (f *Closed) openTables() (*pebble.DB, error) {
	o := f.options()
	o.FS, o.ReadOnly, o.DisableConsistencyCheck = tablesFS{ReadFS{f.disk}}, true, true
	return pebble.Open(f.dir, o)
}

// tablesFS is a file system that hides the files that Pebble does not need to read its tables.
type tablesFS struct{ vfs.FS }

// List implements vfs.FS.
func (f tablesFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool {
		return LogFiles.Number(name) != 0 || OptionsFiles.Number(name) != 0
	}), err
}

// checkTable opens a table, and passes it to check.
func (f *Closed) checkTable(name string, check func(*sstable.Reader) error) error {
	file, err := f.disk.Open(f.path(name))
	if err != nil {
		return f.unreadable(name, err)
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return f.unreadable(name, errors.Join(err, file.Close()))
	}
	reader, err := sstable.NewReader(context.Background(), readable, f.options().MakeReaderOptions())
	if err != nil {
		_ = readable.Close() // it was only read
		return f.unreadable(name, err)
	}
	defer reader.Close()
	if err := check(reader); err != nil {
		return f.unreadable(name, err)
	}
	return nil
}

// loggedIngestion is an ingestion that only a log mentions so far.
type loggedIngestion struct {
	tables  []uint64
	excised KeySpan // the key range that it clears; may be empty
}

// exciseKind is the entry of a batch that holds loggedIngestion.excised. Pebble does not export the name.
const exciseKind pebble.InternalKeyKind = 24

// decodeIngestion parses a batch in a log, and reports whether it is an ingestion.
func decodeIngestion(batch []byte) (in loggedIngestion, ok bool) {
	for reader := batchrepr.Read(batch); len(reader) > 0; ok = true {
		kind, key, value, _, err := reader.Next()
		switch {
		case err == nil && kind == pebble.InternalKeyKindIngestSST:
			number, _ := binary.Uvarint(key)
			in.tables = append(in.tables, number)
		case err == nil && kind == exciseKind:
			in.excised = KeySpan{bytes.Clone(key), bytes.Clone(value)}
		default:
			return in, false
		}
	}
	return in, ok
}

// verifyIngestion checks the blocks that Pebble reads to complete an ingestion. It does that while it opens, before
// the store could remove a corrupt block, and would retry forever. The store has checked the same blocks before the
// ingestion (see Probe), so damage that it already knew of causes no refusal.
func (f *Closed) verifyIngestion(in loggedIngestion) error {
	var firstKeys [][]byte
	for _, number := range in.tables {
		err := f.checkTable(TableFiles.Name(number), func(table *sstable.Reader) error {
			it, err := table.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
			if err != nil {
				return err
			}
			if first := it.First(); first != nil && !in.excised.Holds(first.K.UserKey) {
				firstKeys = append(firstKeys, bytes.Clone(first.K.UserKey))
			}
			return cmp.Or(it.Close(), table.ValidateBlockChecksums())
		})
		if err != nil {
			return err
		}
	}
	db, err := f.openTables()
	if err != nil {
		return err
	}
	defer db.Close()
	err = f.tables().Probe(db, func(string, error) {}, in.excised, firstKeys...)
	switch {
	case IsCorrupt(err):
		return fmt.Errorf("%w: complete an interrupted write to %s: %w", kv.ErrCorrupt, f.dir, err)
	case err != nil:
		return cmp.Or(f.findBrokenTable(), err)
	}
	return nil
}
