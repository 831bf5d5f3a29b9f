package pebblefile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	sstblock "github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/block/blockkind"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Table is a possibly corrupt table that is read directly from its file, bypassing the database and its caches.
type Table struct {
	name   string
	bounds KeySpan // a table that has been cut uses only a part of its file
	reader *sstable.Reader
	it     sstable.Iterator // nil if a block that the whole table depends on is corrupt

	skippedIntact bool // a scan could not use the index, so its gaps may contain intact data blocks
}

// Name returns the name of the table's file.
func (t *Table) Name() string { return t.name }

// Bounds returns the part of the file that belongs to the table.
func (t *Table) Bounds() KeySpan { return t.bounds }

// SkippedIntact reports whether the gaps that a scan has returned may contain intact data blocks.
func (t *Table) SkippedIntact() bool { return t.skippedIntact }

// FileOf returns the name of a table's file.
func FileOf(info *pebble.SSTableInfo) string { return info.BackingSSTNum.String() + ".sst" }

// BoundsOf returns the keys that a table spans.
func BoundsOf(info *pebble.SSTableInfo) KeySpan {
	if info.Largest.IsExclusiveSentinel() {
		return KeySpan{info.Smallest.UserKey, info.Largest.UserKey}
	}
	return KeySpan{info.Smallest.UserKey, KeyAfter(info.Largest.UserKey)}
}

// Tables opens the table files in a database's directory.
type Tables struct {
	FS      vfs.FS
	Dir     string
	Options func() *pebble.Options // each call must return a new copy of the database's options
}

// Each visits the wanted tables of the database, and continues after errors.
//
// A compaction can delete a table between the listing and the visit. Each then lists the tables again, and visits
// those that have replaced it. A file that is already open stays readable.
func (ts Tables) Each(ctx context.Context, db *pebble.DB, want func(*pebble.SSTableInfo) bool, visit func(*Table) error) (failed error) {
	visited, missing := make(map[uint64]bool), make(map[uint64]bool)
	// Bound: each further listing needs another compaction to end during the previous iteration.
	for again := true; again; {
		again = false
		levels, err := db.SSTables()
		if err != nil {
			return err
		}
		for _, info := range slices.Concat(levels...) {
			number := uint64(info.FileNum)
			if visited[number] || !want(&info) {
				continue
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			err := ts.visit(&Table{name: FileOf(&info), bounds: BoundsOf(&info)}, visit)
			if errors.Is(err, fs.ErrNotExist) && !missing[number] { // if it is listed again, the file is really lost
				missing[number], again = true, true
				continue
			}
			visited[number] = true
			if err != nil && failed == nil {
				failed = fmt.Errorf("table %s: %w", FileOf(&info), err)
			}
		}
	}
	return failed
}

func (ts Tables) visit(t *Table, visit func(*Table) error) error {
	file, err := ts.FS.Open(ts.FS.PathJoin(ts.Dir, t.name))
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	o := ts.Options()
	o.EnsureDefaults()
	t.reader, err = sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		_ = readable.Close() // it was only read
	} else {
		defer t.close()
		err = t.openIterator()
	}
	if err != nil && !IsCorrupt(err) {
		return err
	}
	return visit(t)
}

// openIterator sets t.it, provided that the blocks that Pebble needs to cut the table are intact.
func (t *Table) openIterator() error {
	if _, err := t.reader.ReadPropertiesBlock(context.Background(), nil); err != nil {
		return err
	}
	deletions, err := t.reader.NewRawRangeDelIter(context.Background(), sstable.NoFragmentTransforms, sstable.NoReadEnv)
	if err != nil {
		return err
	}
	if deletions != nil {
		deletions.Close()
	}
	t.it, err = t.reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	return err
}

// close ignores errors, because they only repeat those of earlier reads.
func (t *Table) close() {
	if t.it != nil {
		_ = t.it.Close()
	}
	_ = t.reader.Close()
}

// nearbyBytes is the amount of readable data that must separate two gaps. Closer gaps are reported as one, because
// copying the data between them is cheaper than a second cut.
const nearbyBytes = 64 << 10

// Scan visits the readable keys in a part of the table's bounds, and returns the gaps, which are the ranges that
// contain unreadable data. A gap includes the last readable key before a corrupt block, so that an iterator over the
// rest of the table stops at that key without loading the block.
func (t *Table) Scan(within KeySpan, visit func(key []byte) error) (gaps []KeySpan, err error) {
	if t.it == nil {
		t.skippedIntact = true
		return []KeySpan{within}, nil
	}
	last, sinceGap := bytes.Clone(within.Start), 0
	addGap := func(end []byte) {
		if len(gaps) == 0 || sinceGap >= nearbyBytes {
			gaps = append(gaps, KeySpan{Start: bytes.Clone(last)})
		}
		gaps[len(gaps)-1].End, sinceGap = end, 0
	}
	// Bound: each iteration advances past a corrupt block.
	for less(last, within.End) {
		for entry := t.it.SeekGE(bytes.Clone(last), 0); entry != nil && less(entry.K.UserKey, within.End); entry = t.it.Next() {
			last = append(last[:0], entry.K.UserKey...)
			if err := visit(last); err != nil {
				return nil, err
			}
			value, _, err := entry.Value(nil) // overwritten values that a snapshot needs are in blocks of their own
			sinceGap += len(last) + len(value)
			if IsCorrupt(err) {
				addGap(KeyAfter(last))
			} else if err != nil {
				return nil, err
			}
		}
		if err := t.it.Error(); !IsCorrupt(err) {
			return gaps, err
		}
		next, err := t.firstAfterGap(last, within.End)
		if err != nil {
			return nil, err
		}
		addGap(next)
		last = append(last[:0], next...)
	}
	return gaps, nil
}

// firstAfterGap returns the first readable key after the corrupt block that follows the key last. It returns end if
// there is no such key before end.
func (t *Table) firstAfterGap(last, end []byte) ([]byte, error) {
	separators, err := t.separators()
	if IsCorrupt(err) || errors.Is(err, errors.ErrUnsupported) {
		t.skippedIntact = true
		return t.firstOfTail(last, end)
	}
	if err != nil {
		return nil, err
	}
	for _, separator := range separators {
		if less(separator, last) {
			continue
		}
		entry := t.it.SeekGE(KeyAfter(separator), 0)
		if entry != nil && less(entry.K.UserKey, end) {
			return bytes.Clone(entry.K.UserKey), nil
		}
		if err := t.it.Error(); !IsCorrupt(err) {
			return end, err
		}
	}
	return end, nil
}

// firstOfTail is like firstAfterGap, for a table whose index is not fully readable. It reads backward from end, so it
// also skips any readable keys between two corrupt blocks.
func (t *Table) firstOfTail(last, end []byte) ([]byte, error) {
	first, second := end, end
	for entry := t.it.SeekLT(end, 0); entry != nil && less(last, entry.K.UserKey); entry = t.it.Prev() {
		if less(entry.K.UserKey, first) {
			first, second = bytes.Clone(entry.K.UserKey), first
		}
	}
	if err := t.it.Error(); err != nil && !IsCorrupt(err) {
		return nil, err
	}
	entry := t.it.SeekGE(first, 0)
	if entry == nil { // the key has a newer version in the corrupt block
		return second, nil
	}
	return first, nil
}

// separators returns an inclusive upper bound for the keys of each data block, in order.
func (t *Table) separators() (keys [][]byte, err error) {
	layout, err := t.reader.Layout()
	if err != nil {
		return nil, err
	}
	if !layout.Format.BlockColumnar() {
		return nil, errors.ErrUnsupported
	}
	for _, handle := range layout.Index {
		data, err := t.readBlock(handle)
		if err != nil {
			return nil, err
		}
		var index colblk.IndexIter
		if err := index.Init(t.reader.Comparer, data.BlockData(), sstable.NoTransforms); err != nil {
			data.Release()
			return nil, err
		}
		for ok := index.First(); ok; ok = index.Next() {
			keys = append(keys, bytes.Clone(index.Separator()))
		}
		data.Release()
	}
	return keys, nil
}

// CheckFilter reads the table's Bloom filter. It succeeds if other corruption hides the filter's location.
func (t *Table) CheckFilter() error {
	if t.it == nil {
		return nil
	}
	layout, err := t.reader.Layout()
	if IsCorrupt(err) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, filter := range layout.Filter {
		data, err := t.readBlock(filter.Handle)
		if err != nil {
			return err
		}
		data.Release()
	}
	return nil
}

func (t *Table) readBlock(handle sstblock.Handle) (sstblock.BufferHandle, error) {
	noMetadata := func(*sstblock.Metadata, []byte) error { return nil }
	return t.reader.BlockReader().Read(context.Background(), sstblock.NoReadEnv, nil, handle, blockkind.Metadata, noMetadata)
}

// CheckEdges verifies that the table is readable where the removal of a range would cut it. Pebble does not check this,
// and would discard the whole part of the table beyond an unreadable edge.
func (t *Table) CheckEdges(cut KeySpan) error {
	left, right := less(t.bounds.Start, cut.Start), less(cut.End, t.bounds.End)
	if t.it == nil && (left || right) {
		return pebble.ErrCorruption
	}
	if left {
		t.it.SeekLT(cut.Start, 0)
		if err := t.it.Error(); err != nil {
			return err
		}
	}
	if right {
		t.it.SeekGE(cut.End, 0)
		return t.it.Error()
	}
	return nil
}

// eachReadable visits all readable entries within the table's bounds, and reports whether it has skipped none.
func (t *Table) eachReadable(visit func(key, value []byte) error) (complete bool, err error) {
	complete = t.it != nil
	// Bound: each iteration advances past a corrupt block.
	for last := bytes.Clone(t.bounds.Start); t.it != nil && less(last, t.bounds.End); {
		for entry := t.it.SeekGE(bytes.Clone(last), 0); entry != nil; entry = t.it.Next() {
			last = append(last[:0], entry.K.UserKey...)
			value, _, err := entry.Value(nil)
			if err == nil {
				err = visit(last, value)
			}
			if err != nil && !IsCorrupt(err) {
				return false, err
			}
			complete = complete && err == nil
		}
		if err := t.it.Error(); !IsCorrupt(err) {
			return complete && err == nil, err
		}
		complete = false
		if last, err = t.firstAfterGap(last, t.bounds.End); err != nil {
			return false, err
		}
	}
	return complete, nil
}

// Probe verifies the blocks that Pebble will read during an ingestion: those at the first key of each new table,
// and those next to the records' span. Pebble does not survive corruption there. It may retry a flush forever, which
// also blocks salvage, or discard intact records (see CheckEdges). An iterator of the database would not do, because it
// skips the blocks under a range deletion. Probe calls corrupt for each table that fails.
func (ts Tables) Probe(db *pebble.DB, corrupt func(table string, err error), records KeySpan, firstKeys ...[]byte) error {
	affected := func(info *pebble.SSTableInfo) bool {
		bounds := BoundsOf(info)
		_, overlaps := records.Intersect(bounds)
		return overlaps || slices.ContainsFunc(firstKeys, bounds.Holds)
	}
	return ts.Each(context.Background(), db, affected, func(t *Table) (err error) {
		if _, overlaps := records.Intersect(t.bounds); overlaps {
			err = t.CheckEdges(records)
		}
		for _, key := range firstKeys {
			if err == nil && t.bounds.Holds(key) {
				err = t.CheckEdges(KeySpan{t.bounds.Start, key})
			}
		}
		if IsCorrupt(err) {
			corrupt(t.name, err)
		}
		return err
	})
}
