package store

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
)

// tableFile is a possibly corrupt table that is read directly from its file, bypassing the database and its caches.
type tableFile struct {
	name   string
	bounds keySpan // a table that has been cut uses only a part of its file
	reader *sstable.Reader
	it     sstable.Iterator // nil if a block that the whole table depends on is corrupt

	skippedIntact bool // a scan could not use the index, so its gaps may contain intact data blocks
}

func fileOf(info *pebble.SSTableInfo) string { return info.BackingSSTNum.String() + ".sst" }

func boundsOf(info *pebble.SSTableInfo) keySpan {
	if info.Largest.IsExclusiveSentinel() {
		return keySpan{info.Smallest.UserKey, info.Largest.UserKey}
	}
	return keySpan{info.Smallest.UserKey, keyAfter(info.Largest.UserKey)}
}

// eachTable visits the wanted tables of the database, and continues after errors.
//
// A compaction can delete a table between the listing and the visit. eachTable then lists the tables again, and visits
// those that have replaced it. A file that is already open stays readable.
func (p *Pebble) eachTable(ctx context.Context, want func(*pebble.SSTableInfo) bool, visit func(*tableFile) error) (failed error) {
	visited, missing := make(map[uint64]bool), make(map[uint64]bool)
	// Bound: each further listing needs another compaction to end during the previous iteration.
	for again := true; again; {
		again = false
		levels, err := p.db.SSTables()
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
			err := p.visitTable(&info, visit)
			if errors.Is(err, fs.ErrNotExist) && !missing[number] { // if it is listed again, the file is really lost
				missing[number], again = true, true
				continue
			}
			visited[number] = true
			if err != nil && failed == nil {
				failed = fmt.Errorf("table %s: %w", fileOf(&info), err)
			}
		}
	}
	return failed
}

func (p *Pebble) visitTable(info *pebble.SSTableInfo, visit func(*tableFile) error) error {
	return p.visitFile(&tableFile{name: fileOf(info), bounds: boundsOf(info)}, visit)
}

func (p *Pebble) visitFile(t *tableFile, visit func(*tableFile) error) error {
	file, err := p.fs.Open(p.fs.PathJoin(p.dir, t.name))
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	o := p.pebbleOptions()
	o.EnsureDefaults()
	t.reader, err = sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		_ = readable.Close() // it was only read
	} else {
		defer t.close()
		err = t.openIterator()
	}
	if err != nil && !isCorrupt(err) {
		return err
	}
	return visit(t)
}

// openIterator sets t.it, provided that the blocks that Pebble needs to cut the table are intact.
func (t *tableFile) openIterator() error {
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
func (t *tableFile) close() {
	if t.it != nil {
		_ = t.it.Close()
	}
	_ = t.reader.Close()
}

// nearbyBytes is the amount of readable data that must separate two gaps. Closer gaps are reported as one, because
// copying the data between them is cheaper than a second cut.
const nearbyBytes = 64 << 10

// scan visits the readable keys in a part of the table's bounds, and returns the gaps, which are the ranges that
// contain unreadable data. A gap includes the last readable key before a corrupt block, so that an iterator over the
// rest of the table stops at that key without loading the block.
func (t *tableFile) scan(within keySpan, visit func(key []byte) error) (gaps []keySpan, err error) {
	if t.it == nil {
		t.skippedIntact = true
		return []keySpan{within}, nil
	}
	last, sinceGap := bytes.Clone(within.start), 0
	addGap := func(end []byte) {
		if len(gaps) == 0 || sinceGap >= nearbyBytes {
			gaps = append(gaps, keySpan{start: bytes.Clone(last)})
		}
		gaps[len(gaps)-1].end, sinceGap = end, 0
	}
	// Bound: each iteration advances past a corrupt block.
	for less(last, within.end) {
		for entry := t.it.SeekGE(bytes.Clone(last), 0); entry != nil && less(entry.K.UserKey, within.end); entry = t.it.Next() {
			last = append(last[:0], entry.K.UserKey...)
			if err := visit(last); err != nil {
				return nil, err
			}
			value, _, err := entry.Value(nil) // overwritten values that a snapshot needs are in blocks of their own
			sinceGap += len(last) + len(value)
			if isCorrupt(err) {
				addGap(keyAfter(last))
			} else if err != nil {
				return nil, err
			}
		}
		if err := t.it.Error(); !isCorrupt(err) {
			return gaps, err
		}
		next, err := t.firstAfterGap(last, within.end)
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
func (t *tableFile) firstAfterGap(last, end []byte) ([]byte, error) {
	separators, err := t.separators()
	if isCorrupt(err) || errors.Is(err, errors.ErrUnsupported) {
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
		entry := t.it.SeekGE(keyAfter(separator), 0)
		if entry != nil && less(entry.K.UserKey, end) {
			return bytes.Clone(entry.K.UserKey), nil
		}
		if err := t.it.Error(); !isCorrupt(err) {
			return end, err
		}
	}
	return end, nil
}

// firstOfTail is like firstAfterGap, for a table whose index is not fully readable. It reads backward from end, so it
// also skips any readable keys between two corrupt blocks.
func (t *tableFile) firstOfTail(last, end []byte) ([]byte, error) {
	first, second := end, end
	for entry := t.it.SeekLT(end, 0); entry != nil && less(last, entry.K.UserKey); entry = t.it.Prev() {
		if less(entry.K.UserKey, first) {
			first, second = bytes.Clone(entry.K.UserKey), first
		}
	}
	if err := t.it.Error(); err != nil && !isCorrupt(err) {
		return nil, err
	}
	entry := t.it.SeekGE(first, 0)
	if entry == nil { // the key has a newer version in the corrupt block
		return second, nil
	}
	return first, nil
}

// separators returns an inclusive upper bound for the keys of each data block, in order.
func (t *tableFile) separators() (keys [][]byte, err error) {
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

// checkFilter reads the table's Bloom filter. It succeeds if other corruption hides the filter's location.
func (t *tableFile) checkFilter() error {
	if t.it == nil {
		return nil
	}
	layout, err := t.reader.Layout()
	if isCorrupt(err) {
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

func (t *tableFile) readBlock(handle sstblock.Handle) (sstblock.BufferHandle, error) {
	noMetadata := func(*sstblock.Metadata, []byte) error { return nil }
	return t.reader.BlockReader().Read(context.Background(), sstblock.NoReadEnv, nil, handle, blockkind.Metadata, noMetadata)
}

// checkEdges verifies that the table is readable where the removal of a range would cut it. Pebble does not check this,
// and would discard the whole part of the table beyond an unreadable edge.
func (t *tableFile) checkEdges(cut keySpan) error {
	left, right := less(t.bounds.start, cut.start), less(cut.end, t.bounds.end)
	if t.it == nil && (left || right) {
		return pebble.ErrCorruption
	}
	if left {
		t.it.SeekLT(cut.start, 0)
		if err := t.it.Error(); err != nil {
			return err
		}
	}
	if right {
		t.it.SeekGE(cut.end, 0)
		return t.it.Error()
	}
	return nil
}
