package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// rescue copies the readable records of a corrupt store to an empty database.
//
// If the manifest and the tables are intact, rescue copies the state that they describe, and replays the readable
// batches of the logs. Otherwise the order of the files is unknown, so it keeps the newest version of each key in any
// file. That brings back the records that were dropped, but that no compaction has removed yet.
type rescue struct {
	files *storeFiles
	to    *pebble.DB
	read  *atomic.Int64

	skipped []string // see Salvaged.Skipped
}

// recordKeys contains the disk keys of all records.
var recordKeys = keySpan{[]byte{recordSpace}, []byte{recordSpace + 1}}

func (r *rescue) run(ctx context.Context) error {
	manifest, firstLog, err := r.files.verifyManifest()
	ordered := err == nil
	if ordered {
		missingLogs := r.files.missingLogs(manifest, firstLog)
		r.noteMissing(missingLogs)
		// If the manifest has lost its end, the missing log was flushed to a table that the manifest does not list.
		ordered = len(missingLogs) == 0 || r.files.mark.manifest == manifest
	}
	if ordered {
		ordered = r.copyFlushed(ctx) == nil
	}
	if !ordered { // an error that is not due to corruption occurs again below
		firstLog = 0
		if err := r.mergeTables(ctx, tableFiles.numbers(r.files.names)); err != nil {
			return err
		}
	}
	for _, number := range logFiles.numbers(r.files.names) {
		if number < firstLog {
			continue
		}
		if err := r.replayLog(ctx, number, ordered); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// noteSkipped records that a file could not be read completely, or not at all.
func (r *rescue) noteSkipped(name string, readSome bool) {
	text := name + " is unreadable, so the whole file was skipped."
	switch {
	case !slices.Contains(r.files.names, name):
		text = name + " is missing."
	case readSome:
		text = name + " is corrupt or truncated, so only a part of the file was read."
	}
	if !slices.Contains(r.skipped, text) { // an ingested table can be read twice
		r.skipped = append(r.skipped, text)
	}
}

// noteMissing records the missing logs and tables of a store whose manifest is intact.
func (r *rescue) noteMissing(logs []string) {
	for _, name := range logs {
		r.noteSkipped(name, false)
	}
	db, err := r.files.openTables()
	if err != nil {
		return // copyFlushed fails too, so all tables that exist are merged
	}
	defer db.Close()
	for _, level := range db.DebugCurrentVersion().Levels {
		for table := range level.All() {
			if name := tableFiles.name(uint64(table.TableBacking.DiskFileNum)); !slices.Contains(r.files.names, name) {
				r.noteSkipped(name, false)
			}
		}
	}
}

// copyFlushed copies the records of the manifest's tables, and fails at the first unreadable block.
func (r *rescue) copyFlushed(ctx context.Context) error {
	if err := r.files.findBrokenTable(); err != nil {
		return err
	}
	db, err := r.files.openTables()
	if err != nil {
		return err
	}
	defer db.Close()
	from := &Pebble{db: db}
	return from.eachMeta(recordKeys.start, recordKeys.end, func(diskKey, raw []byte) error {
		return cmp.Or(r.keep(diskKey, raw, true), ctx.Err())
	})
}

// keep stores a record if it is valid. Unless ordered is set, it does not replace a newer version.
func (r *rescue) keep(diskKey, raw []byte, ordered bool) error {
	if !recordKeys.holds(diskKey) {
		return nil
	}
	h, err := decodeHead(diskKey, raw)
	if err != nil {
		return nil // a corrupt record, or the entry that removes one from a table
	}
	r.read.Add(1)
	if !ordered {
		stored, err := r.storedHead(diskKey)
		if err != nil || stored.version.Newer(h.version) {
			return err
		}
	}
	return r.to.Set(diskKey, raw, pebble.NoSync)
}

func (r *rescue) storedHead(diskKey []byte) (head, error) {
	raw, closer, err := r.to.Get(diskKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return head{}, nil
	}
	if err != nil {
		return head{}, err
	}
	defer closer.Close()
	return decodeHead(diskKey, raw)
}

// unlessCorrupt returns the error of a read, or nil if another attempt could not read more.
func (r *rescue) unlessCorrupt(name string, err error) error {
	if err == nil || isCorrupt(r.files.unreadable(name, err)) {
		return nil
	}
	return err
}

func (r *rescue) mergeTables(ctx context.Context, numbers []uint64) error {
	from := r.files.tableReader()
	for _, number := range numbers {
		name := tableFiles.name(number)
		from.damage.note(name)
		var failed error // of the new store
		before, complete := r.read.Load(), false
		err := from.visitFile(&tableFile{name: name, bounds: recordKeys}, func(t *tableFile) (err error) {
			complete, err = t.eachReadable(func(diskKey, raw []byte) error {
				failed = cmp.Or(r.keep(diskKey, raw, false), ctx.Err())
				return failed
			})
			return err
		})
		if err := cmp.Or(failed, r.unlessCorrupt(name, err)); err != nil {
			return err
		}
		if !complete {
			r.noteSkipped(name, r.read.Load() > before)
		}
	}
	return nil
}

// eachReadable visits all readable entries within the table's bounds, and reports whether it has skipped none.
func (t *tableFile) eachReadable(visit func(key, value []byte) error) (complete bool, err error) {
	complete = t.it != nil
	// Bound: each iteration advances past a corrupt block.
	for last := bytes.Clone(t.bounds.start); t.it != nil && less(last, t.bounds.end); {
		for entry := t.it.SeekGE(bytes.Clone(last), 0); entry != nil; entry = t.it.Next() {
			last = append(last[:0], entry.K.UserKey...)
			value, _, err := entry.Value(nil)
			if err == nil {
				err = visit(last, value)
			}
			if err != nil && !isCorrupt(err) {
				return false, err
			}
			complete = complete && err == nil
		}
		if err := t.it.Error(); !isCorrupt(err) {
			return complete && err == nil, err
		}
		complete = false
		if last, err = t.firstAfterGap(last, t.bounds.end); err != nil {
			return false, err
		}
	}
	return complete, nil
}

func (r *rescue) replayLog(ctx context.Context, number uint64, ordered bool) error {
	name := logFiles.name(number)
	var parts assembler
	var failed error
	before := r.read.Load()
	scan, err := scanChunks(r.files.disk, r.files.path(name), number, func(c chunk) {
		if batch := parts.add(c); batch != nil && failed == nil {
			failed = r.replayBatch(ctx, batch, ordered)
		}
	})
	if err != nil || scan.gaps > 0 || scan.intact < r.files.mark.logBytes(number) {
		newest := number == slices.Max(logFiles.numbers(r.files.names))
		if _, refusal := r.files.verifyLog(number, newest); err != nil || refusal != nil { // otherwise only the tail is torn
			r.noteSkipped(name, scan.intact > 0 || r.read.Load() > before)
		}
	}
	return cmp.Or(failed, r.unlessCorrupt(name, err), ctx.Err())
}

func (r *rescue) replayBatch(ctx context.Context, batch []byte, ordered bool) error {
	if in, ok := decodeIngestion(batch); ok {
		return r.mergeTables(ctx, in.tables)
	}
	for reader := batchrepr.Read(batch); len(reader) > 0; {
		kind, key, value, _, err := reader.Next()
		switch {
		case err != nil:
		case kind == pebble.InternalKeyKindSet:
			err = r.keep(key, value, ordered)
		case ordered && slices.Contains(deleteKinds, kind):
			err = r.to.Delete(key, pebble.NoSync)
		case ordered && kind == pebble.InternalKeyKindRangeDelete:
			err = r.to.DeleteRange(key, value, pebble.NoSync)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var deleteKinds = []pebble.InternalKeyKind{pebble.InternalKeyKindDelete, pebble.InternalKeyKindDeleteSized}
