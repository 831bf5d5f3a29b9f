package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// open opens a verified store. Pebble rejects a missing or truncated table before it changes anything, but does not
// report that as corruption.
func (f *storeFiles) open(o *pebble.Options) (*pebble.DB, error) {
	db, err := pebble.Open(f.dir, o)
	if errors.Is(err, pebble.ErrDBNotPristine) { // only a log has records, and no mark says so
		return nil, f.corrupt("marker.format-version.*", "is missing")
	}
	if err != nil && !isNoSpace(err) {
		return nil, cmp.Or(f.findBrokenTable(), err)
	}
	return db, err
}

// verifyTableSizes finds the missing or truncated table that open would reject, without replaying the logs.
func (f *storeFiles) verifyTableSizes() error {
	o := f.options()
	o.FS, o.ReadOnly = tablesFS{readFS{f.disk}}, true
	db, err := pebble.Open(f.dir, o)
	if err != nil {
		return f.findBrokenTable() // open handles other causes, such as a crash while the store was created
	}
	return db.Close()
}

// findBrokenTable returns the error for the first table of the manifest that cannot be opened, or nil if it finds none.
func (f *storeFiles) findBrokenTable() error {
	db, err := f.openTables()
	if err != nil {
		return nil // the caller has a better error
	}
	defer db.Close()
	for _, level := range db.DebugCurrentVersion().Levels { // DB.SSTables would fail at a missing table
		for table := range level.All() {
			name := tableFiles.name(uint64(table.TableBacking.DiskFileNum))
			if err := f.checkTable(name, func(*sstable.Reader) error { return nil }); err != nil {
				return f.suspectManifest(name, err)
			}
		}
	}
	return nil
}

// suspectManifest adds the other possible cause to the error for a missing table or log. A manifest that has lost its
// end lists files that Pebble has since deleted. Only a mark that covers the whole manifest rules that out.
func (f *storeFiles) suspectManifest(name string, broken error) error {
	info, err := f.disk.Stat(f.found.ManifestFilename)
	covered := err == nil && f.mark.manifest == extent{f.manifestNumber(), info.Size()}
	if covered || slices.Contains(f.names, name) {
		return broken
	}
	return fmt.Errorf("%w, or the manifest %s, which lists that file, is corrupt or truncated", broken, f.found.ManifestFilename)
}

// options returns Pebble's options for an offline use of the store.
func (f *storeFiles) options() *pebble.Options {
	o := f.tableReader().pebbleOptions()
	o.FS = f.disk
	o.EnsureDefaults()
	return o
}

// openTables opens the database read-only and without its logs, even if tables are missing.
func (f *storeFiles) openTables() (*pebble.DB, error) {
	o := f.options()
	o.FS, o.ReadOnly, o.DisableConsistencyCheck = tablesFS{readFS{f.disk}}, true, true
	return pebble.Open(f.dir, o)
}

// tablesFS is a file system that hides the files that Pebble does not need to read its tables.
type tablesFS struct{ vfs.FS }

// List implements vfs.FS.
func (f tablesFS) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return logFiles.number(name) != 0 || optionsFiles.number(name) != 0 }), err
}

// checkTable opens a table, and passes it to check.
func (f *storeFiles) checkTable(name string, check func(*sstable.Reader) error) error {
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

// tableReader returns a store without a database, which can only read the files of tables.
func (f *storeFiles) tableReader() *Pebble {
	p := &Pebble{opts: DefaultPebbleOptions(), dir: f.dir}
	p.damage.FS = f.disk
	p.fs = &spaceFS{FS: &p.damage}
	return p
}
