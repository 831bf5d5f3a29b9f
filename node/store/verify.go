package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/node/kv"
)

// storeFiles is the directory of a closed store. Its methods change nothing. They must run before Pebble opens the
// store for writing, because Pebble then deletes whatever a corrupt manifest or log does not mention.
type storeFiles struct {
	disk  vfs.FS
	dir   string
	names []string
	found *pebble.DBDesc
	mark  syncMark
}

func listStore(disk vfs.FS, dir string) (f *storeFiles, err error) {
	f = &storeFiles{disk: disk, dir: dir, mark: readMark(disk, dir)}
	if f.names, err = disk.List(dir); err != nil {
		return nil, err
	}
	if f.found, err = pebble.Peek(dir, disk); err != nil {
		return nil, err
	}
	// Manifest numbers only grow, so such a mark was left behind when older files were copied into the directory.
	if f.found.Exists && f.mark.manifest.number > f.manifestNumber() {
		f.mark = syncMark{}
	}
	return f, nil
}

func (f *storeFiles) path(name string) string { return f.disk.PathJoin(f.dir, name) }

func (f *storeFiles) manifestNumber() uint64 {
	return manifestFiles.number(f.disk.PathBase(f.found.ManifestFilename))
}

func (f *storeFiles) optionsNumber() uint64 {
	return optionsFiles.number(f.disk.PathBase(f.found.OptionsFilename))
}

// corrupt returns the error for a file without which the store would lack data.
func (f *storeFiles) corrupt(name, format string, args ...any) error {
	return fmt.Errorf("%w: the file %s %w", kv.ErrCorrupt, f.path(name), fmt.Errorf(format, args...))
}

// unreadable returns the error for a failed read. An error such as a missing permission is not corruption.
func (f *storeFiles) unreadable(name string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return f.corrupt(name, "is missing")
	case platform.IsIOError(err), isCorrupt(err):
		return f.corrupt(name, "is unreadable: %w", err)
	}
	return fmt.Errorf("read %s: %w", f.path(name), err)
}

// verify checks that the manifest and the logs have everything that was synced. It accepts whatever a crash or a power
// failure can leave behind. The result describes the intact parts of those files.
func (f *storeFiles) verify() (intact syncMark, err error) {
	logs := logFiles.numbers(f.names)
	// While Pebble creates a database, the markers appear before any data.
	used := len(tableFiles.numbers(f.names)) > 0 || len(f.mark.logs) > 0
	switch {
	case slices.ContainsFunc(f.names, isSwapDir):
		return intact, fmt.Errorf("%w: the salvage of %s was interrupted, and another salvage will finish it", kv.ErrCorrupt, f.dir)
	case !f.found.Exists && (used || len(logs) > 0):
		return intact, f.corrupt("marker.manifest.*", "is missing")
	case !f.found.Exists:
		return intact, nil
	case f.found.FormatMajorVersion == pebble.FormatDefault && used:
		return intact, f.corrupt("marker.format-version.*", "is missing")
	}
	var firstLog uint64
	if intact.manifest, firstLog, err = f.verifyManifest(); err != nil {
		return intact, err
	}
	intact.options = f.optionsNumber()
	if missing := f.missingLogs(intact.manifest, firstLog); len(missing) > 0 {
		return intact, f.suspectManifest(missing[0], f.corrupt(missing[0], "is missing"))
	}
	logs = slices.DeleteFunc(logs, func(number uint64) bool { return number < firstLog })
	for i, number := range logs {
		length, err := f.verifyLog(number, i == len(logs)-1)
		if err != nil {
			return intact, err
		}
		intact.noteLog(extent{number, length})
	}
	return intact, f.verifyOptions()
}

// verifyManifest checks the current manifest, and returns the lowest number of a log that has not been flushed.
func (f *storeFiles) verifyManifest() (intact extent, firstLog uint64, err error) {
	number := f.manifestNumber()
	name := manifestFiles.name(number)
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
	belowMark := f.mark.manifest.number == number && scan.intact < f.mark.manifest.bytes
	if continued || tooFewEdits || belowMark {
		return intact, 0, f.corrupt(name, "is corrupt or truncated at byte %d", scan.intact)
	}
	return extent{number, scan.intact}, firstLog, nil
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
// Its arguments are the results of verifyManifest.
func (f *storeFiles) missingLogs(manifest extent, firstLog uint64) (names []string) {
	logs, options := logFiles.numbers(f.names), f.optionsNumber()
	for _, log := range f.mark.logs {
		if log.number >= firstLog && !slices.Contains(logs, log.number) {
			names = append(names, logFiles.name(log.number))
		}
	}
	if upToDate := f.mark.manifest == manifest && f.mark.options == options; upToDate || len(names) > 0 {
		return names
	}
	// Without the mark, the order of the file numbers shows that a log has existed. A start first reserves a log number
	// that never gets a file, and records it in a new manifest. It then creates a log, and last an options file. If
	// firstLog lies between the options file and the manifest, a crash may thus have interrupted a start.
	fromLastStart := func(log uint64) bool { return firstLog <= log && log < options }
	switch {
	case firstLog > max(manifest.number, options) && !slices.Contains(logs, firstLog):
		return []string{logFiles.name(firstLog)}
	case firstLog < options && !slices.ContainsFunc(logs, fromLastStart):
		return []string{"*" + logFiles.suffix}
	}
	return nil
}

// verifyLog checks a log that has not been flushed, and returns the length of its intact part.
func (f *storeFiles) verifyLog(number uint64, newest bool) (int64, error) {
	name := logFiles.name(number)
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
	if tornTooEarly || later.cover(scan.intact) || scan.intact < f.mark.logBytes(number) {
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
func (f *storeFiles) verifyOptions() error {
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

// VerifyRecords checks, without changing anything, whether a file of the directory's store has lost synced data. If so,
// it returns the error that OpenPebble would return. It does not read the tables' records. The store must not be open.
func (d *Dir) VerifyRecords() error {
	files, err := listStore(vfs.Default, d.RecordsPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		_, err = files.verify()
	}
	if err == nil && files.found.Exists {
		err = files.verifyTableSizes()
	}
	if err != nil {
		return storeError("open "+d.RecordsPath(), err)
	}
	return nil
}

// openVerified opens the existing database of an offline tool.
func openVerified(dir string, o *pebble.Options) (*pebble.DB, error) {
	files, err := listStore(o.FS, dir)
	if err != nil {
		return nil, err
	}
	if _, err := files.verify(); err != nil {
		return nil, err
	}
	return files.open(o)
}
