package pebblefile

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
)

// Closed is the directory of a closed store. Only Open changes it. The other methods must run before Pebble
// opens the store for writing, because Pebble then deletes whatever a corrupt manifest or log does not mention.
type Closed struct {
	disk       vfs.FS
	tableFS    TableFS
	newOptions func() *pebble.Options
	dir        string
	names      []string
	found      *pebble.DBDesc
	mark       SyncMark
}

// TableFS is the file system through which a closed store's tables are read.
type TableFS interface {
	vfs.FS
	// Note records that a table may be corrupt, which makes reads of its corrupt blocks cheaper.
	Note(path string)
}

// List lists the store in dir. Each call of options must return a new copy of the database's options.
func List(disk vfs.FS, tables TableFS, dir string, options func() *pebble.Options) (f *Closed, err error) {
	f = &Closed{disk: disk, tableFS: tables, dir: dir, newOptions: options, mark: ReadMark(disk, dir)}
	if f.names, err = disk.List(dir); err != nil {
		return nil, err
	}
	if f.found, err = pebble.Peek(dir, disk); err != nil {
		return nil, err
	}
	// Manifest numbers only grow, so such a mark was left behind when older files were copied into the directory.
	if f.found.Exists && f.mark.Manifest.Number > f.manifestNumber() {
		f.mark = SyncMark{}
	}
	return f, nil
}

// Exists reports whether the directory contains a database.
func (f *Closed) Exists() bool { return f.found.Exists }

// Names returns the names in the directory.
func (f *Closed) Names() []string { return f.names }

// Mark returns the store's sync mark, or the zero mark if it has none that applies.
func (f *Closed) Mark() SyncMark { return f.mark }

func (f *Closed) tables() Tables { return Tables{f.tableFS, f.dir, f.newOptions} }

func (f *Closed) path(name string) string { return f.disk.PathJoin(f.dir, name) }

func (f *Closed) manifestNumber() uint64 {
	return ManifestFiles.Number(f.disk.PathBase(f.found.ManifestFilename))
}

func (f *Closed) optionsNumber() uint64 {
	return OptionsFiles.Number(f.disk.PathBase(f.found.OptionsFilename))
}

// corrupt returns the error for a file without which the store would lack data.
func (f *Closed) corrupt(name, format string, args ...any) error {
	return fmt.Errorf("%w: the file %s %w", kv.ErrCorrupt, f.path(name), fmt.Errorf(format, args...))
}

// unreadable returns the error for a failed read. An error such as a missing permission is not corruption.
func (f *Closed) unreadable(name string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.corrupt(name, "is missing")
	case platform.IsIOError(err), IsCorrupt(err):
		return f.corrupt(name, "is unreadable: %w", err)
	}
	return fmt.Errorf("read %s: %w", f.path(name), err)
}

// Verify checks that the manifest and the logs have everything that a mark calls synced. It accepts whatever a crash or
// a power failure can leave behind. The result describes the intact parts of those files.
func (f *Closed) Verify(synced SyncMark) (intact SyncMark, err error) {
	f.mark = synced
	logs := LogFiles.Numbers(f.names)
	// While Pebble creates a database, the markers appear before any data.
	used := len(TableFiles.Numbers(f.names)) > 0 || len(f.mark.Logs) > 0
	switch {
	case !f.found.Exists && (used || len(logs) > 0):
		return intact, f.corrupt("marker.manifest.*", "is missing")
	case !f.found.Exists:
		return intact, nil
	case f.found.FormatMajorVersion == pebble.FormatDefault && used:
		return intact, f.corrupt("marker.format-version.*", "is missing")
	}
	var firstLog uint64
	if intact.Manifest, firstLog, err = f.VerifyManifest(); err != nil {
		return intact, err
	}
	intact.Options = f.optionsNumber()
	if missing := f.missingLogs(intact.Manifest, firstLog); len(missing) > 0 {
		return intact, f.suspectManifest(missing[0], f.corrupt(missing[0], "is missing"))
	}
	logs = slices.DeleteFunc(logs, func(number uint64) bool { return number < firstLog })
	for i, number := range logs {
		length, err := f.verifyLog(number, i == len(logs)-1)
		if err != nil {
			return intact, err
		}
		intact.NoteLog(Extent{Number: number, Bytes: length})
	}
	return intact, f.verifyOptions()
}

// VerifyManifest checks the current manifest, and returns the lowest number of a log that has not been flushed.
func (f *Closed) VerifyManifest() (intact Extent, firstLog uint64, err error) {
	number := f.manifestNumber()
	name := ManifestFiles.Name(number)
	var parts assembler
	edits, continued := 0, false
	scan, err := scanChunks(f.disk, f.path(name), 0, func(c chunk) {
		if c.gaps > 0 {
			// Pebble syncs each record before it begins the next.
			continued = continued || c.first
		} else if edit := parts.add(c); edit != nil {
			edits++
			firstLog = max(firstLog, firstLogIn(edit))
		}
	})
	if err != nil {
		return intact, 0, f.unreadable(name, err)
	}
	// A manifest becomes current with a snapshot and one change, except for that of a new database.
	tooFewEdits := edits == 0 || edits == 1 && number > 1
	belowMark := f.mark.Manifest.Number == number && scan.intact < f.mark.Manifest.Bytes
	if continued || tooFewEdits || belowMark {
		return intact, 0, f.corrupt(name, "is corrupt or truncated at byte %d", scan.intact)
	}
	return Extent{Number: number, Bytes: scan.intact}, firstLog, nil
}

// firstLogIn returns the number of the first unflushed log in a record of the manifest, or 0 if the record leaves it
// unchanged. Only the comparer's name can precede that field.
func firstLogIn(edit []byte) uint64 {
	const comparerTag, logTag = 1, 2
	if len(edit) > 1 && edit[0] == comparerTag {
		edit = edit[min(2+int(edit[1]), len(edit)):] // the name is short, so its length takes one byte
	}
	if len(edit) == 0 || edit[0] != logTag {
		return 0
	}
	number, _ := binary.Uvarint(edit[1:])
	return number
}

// missingLogs returns the names of the unflushed logs that are gone, unless the mark shows that they had no records.
// Its arguments are the results of VerifyManifest.
func (f *Closed) missingLogs(manifest Extent, firstLog uint64) (names []string) {
	logs, options := LogFiles.Numbers(f.names), f.optionsNumber()
	for _, log := range f.mark.Logs {
		if log.Number >= firstLog && !slices.Contains(logs, log.Number) {
			names = append(names, LogFiles.Name(log.Number))
		}
	}
	if upToDate := f.mark.Manifest == manifest && f.mark.Options == options; upToDate || len(names) > 0 {
		return names
	}
	// Without the mark, the order of the file numbers shows that a log has existed. A start first reserves a log number
	// that never gets a file, and records it in a new manifest. It then creates a log, and last an options file. If
	// firstLog lies between the options file and the manifest, a crash may thus have interrupted a start.
	fromLastStart := func(log uint64) bool { return firstLog <= log && log < options }
	switch {
	case firstLog > max(manifest.Number, options) && !slices.Contains(logs, firstLog):
		return []string{LogFiles.Name(firstLog)}
	case firstLog < options && !slices.ContainsFunc(logs, fromLastStart):
		return []string{"*" + LogFiles.suffix}
	}
	return nil
}

// verifyLog checks a log that has not been flushed, and returns the length of its intact part.
func (f *Closed) verifyLog(number uint64, newest bool) (int64, error) {
	name := LogFiles.Name(number)
	var later laterSyncs
	var ingestions []loggedIngestion
	inRecord := false
	scan, err := scanChunks(f.disk, f.path(name), number, func(c chunk) {
		if c.gaps > 0 {
			later.add(c.synced)
			return
		}
		inRecord = !c.last
		if c.first && c.last {
			if in, ok := decodeIngestion(c.payload); ok {
				ingestions = append(ingestions, in)
			}
		}
	})
	if err != nil {
		return 0, f.unreadable(name, err)
	}
	// Pebble closes and syncs a log before it creates the next.
	tornTooEarly := !newest && (scan.gaps > 0 || inRecord)
	if tornTooEarly || later.cover(scan.intact) || scan.intact < f.mark.LogBytes(number) {
		return 0, f.corrupt(name, "is corrupt or truncated at byte %d", scan.intact)
	}
	for _, in := range ingestions {
		if err := f.verifyIngestion(in); err != nil {
			return 0, err
		}
	}
	return scan.intact, nil
}

// laterSyncs collects the synced offsets in the chunks that follow invalid data in a log.
type laterSyncs struct {
	highest  uint64
	distinct int
}

func (l *laterSyncs) add(synced uint64) {
	if l.distinct == 0 || synced > l.highest {
		l.highest = synced
		l.distinct++
	}
}

// cover reports whether the invalid data at an offset had been synced. Pebble leaves full blocks out of its offsets, so
// they can be far too low. But each increase shows that a sync has ended. The first of those syncs may have begun before
// the data was written, and the second cannot have.
func (l *laterSyncs) cover(offset int64) bool { return l.highest > uint64(offset) || l.distinct >= 3 }

// verifyOptions checks the file in which Pebble notes its settings, because Pebble's own error would not name it.
func (f *Closed) verifyOptions() error {
	if f.found.OptionsFilename == "" {
		return nil
	}
	name := f.disk.PathBase(f.found.OptionsFilename)
	text, err := readFile(f.disk, f.path(name))
	if err != nil {
		return f.unreadable(name, err)
	}
	if err := f.options().CheckCompatibility(f.dir, string(text)); err != nil {
		return f.corrupt(name, "is corrupt") // the error would quote binary data
	}
	return nil
}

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
