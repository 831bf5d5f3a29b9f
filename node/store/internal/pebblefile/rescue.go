package pebblefile

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/chordkv/chord/node/store/internal/codec"
)

// rescue copies the readable records of a corrupt store to an empty database.
//
// If the manifest and the tables are intact, rescue copies the state that they describe, and replays the readable
// batches of the logs. Otherwise the order of the files is unknown, so it keeps the newest version of each key in any
// file. That brings back the records that were dropped, but that no compaction has removed yet.
type rescue struct {
	files *Closed
	to    *pebble.DB
	read  *atomic.Int64

	skipped []string // see Rescue
}

// recordKeys contains the disk keys of all records.
var recordKeys = KeySpan{[]byte{codec.RecordSpace}, []byte{codec.RecordSpace + 1}}

// Rescue copies the store's readable records to an empty database, and adds their number to read. It returns a sentence
// for each table or log that it could not read completely.
func (f *Closed) Rescue(ctx context.Context, to *pebble.DB, read *atomic.Int64) (skipped []string, err error) {
	r := rescue{files: f, to: to, read: read}
	err = r.run(ctx)
	return r.skipped, err
}

func (r *rescue) run(ctx context.Context) error {
	manifest, firstLog, err := r.files.VerifyManifest()
	ordered := err == nil
	if ordered {
		missingLogs := r.files.missingLogs(manifest, firstLog)
		r.noteMissing(missingLogs)
		// If the manifest has lost its end, the missing log was flushed to a table that the manifest does not list.
		ordered = len(missingLogs) == 0 || r.files.mark.Manifest == manifest
	}
	if ordered {
		ordered = r.copyFlushed(ctx) == nil
	}
	if !ordered { // an error that is not due to corruption occurs again below
		firstLog = 0
		if err := r.mergeTables(ctx, TableFiles.Numbers(r.files.names)); err != nil {
			return err
		}
	}
	for _, number := range LogFiles.Numbers(r.files.names) {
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
			if name := TableFiles.Name(uint64(table.TableBacking.DiskFileNum)); !slices.Contains(r.files.names, name) {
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
	return EachKey(db, recordKeys.Start, recordKeys.End, func(diskKey, raw []byte) error {
		return cmp.Or(r.keep(diskKey, raw, true), ctx.Err())
	})
}

// keep stores a record if it is valid. Unless ordered is set, it does not replace a newer version.
func (r *rescue) keep(diskKey, raw []byte, ordered bool) error {
	if !recordKeys.Holds(diskKey) {
		return nil
	}
	h, err := codec.DecodeHead(diskKey, raw)
	if err != nil {
		return nil // a corrupt record, or the entry that removes one from a table
	}
	r.read.Add(1)
	if !ordered {
		stored, err := r.storedHead(diskKey)
		if err != nil || stored.Version.Newer(h.Version) {
			return err
		}
	}
	return r.to.Set(diskKey, raw, pebble.NoSync)
}

func (r *rescue) storedHead(diskKey []byte) (codec.Head, error) {
	raw, closer, err := r.to.Get(diskKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return codec.Head{}, nil
	}
	if err != nil {
		return codec.Head{}, err
	}
	defer closer.Close()
	return codec.DecodeHead(diskKey, raw)
}

// unlessCorrupt returns the error of a read, or nil if another attempt could not read more.
func (r *rescue) unlessCorrupt(name string, err error) error {
	if err == nil || IsCorrupt(r.files.unreadable(name, err)) {
		return nil
	}
	return err
}

func (r *rescue) mergeTables(ctx context.Context, numbers []uint64) error {
	for _, number := range numbers {
		name := TableFiles.Name(number)
		r.files.tableFS.Note(name)
		var failed error // of the new store
		before, complete := r.read.Load(), false
		err := r.files.tables().visit(&Table{name: name, bounds: recordKeys}, func(t *Table) (err error) {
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

func (r *rescue) replayLog(ctx context.Context, number uint64, ordered bool) error {
	name := LogFiles.Name(number)
	var parts assembler
	var failed error
	before := r.read.Load()
	scan, err := scanChunks(r.files.disk, r.files.path(name), number, func(c chunk) {
		if batch := parts.add(c); batch != nil && failed == nil {
			failed = r.replayBatch(ctx, batch, ordered)
		}
	})
	if err != nil || scan.gaps > 0 || scan.intact < r.files.mark.LogBytes(number) {
		newest := number == slices.Max(LogFiles.Numbers(r.files.names))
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
