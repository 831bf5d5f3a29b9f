package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node/kv"
)

// A large batch of records in the store's order is written as a table, which Pebble ingests. That saves the log, the
// memtable and, by pebble_bottom.go, the compactions. The result is the same as that of any other write.
//
// The batch's entries in the hash tree's journal and in the time index form a second table. Pebble ingests both tables
// atomically, so they agree after a crash.
const (
	recordsTable = "ingest-records.sst"
	metaTable    = "ingest-meta.sst"

	// minIngestRecords excludes the batches of clients' large values, which may be in order by chance.
	minIngestRecords = 10
)

// ingest is write for a batch of the given size that is worth a table. For any other batch, and while flushes are
// behind, it stores nothing and reports false.
func (p *Pebble) ingest(records []kv.Record, size int, choose func(same []slot, was kv.Version) *kv.Record) (done bool, err error) {
	if size < bulk.MinBytes || len(records) < minIngestRecords || p.space.full.Load() {
		return false, nil
	}
	run := keyRun{len(records), func(i int) place { return place{records[i].Place, records[i].Key} }}
	if !run.ascending() {
		return false, nil
	}
	p.splitFor(records)
	defer p.raiseFence(run.span())()
	if ok := p.makeRoomForTables(); !ok {
		return false, nil
	}
	stored := p.storedHeads(run, run.len)
	if stored == nil {
		return false, nil
	}
	c := &change{batch: p.db.NewBatch()}
	defer func() { err = errors.Join(err, c.batch.Close()) }()
	chosen := make([]*kv.Record, 0, len(records))
	sums, same := leafSums{root: p.tree.root}, make([]slot, 1)
	var y yielder
	for i, was := range stored {
		y.did(0)
		same[0].record = i
		r := choose(same, was.version)
		if r == nil {
			continue
		}
		chosen = append(chosen, r)
		sums.add(keyWrite{digitsOf(r.Place), r.Key, was.version, r.Version, classOf(len(r.Key) + encodedBytes(r))})
		c.diskKey = appendDiskKey(c.diskKey[:0], r.Place, r.Key)
		if err := c.index(c.diskKey, was, headOf(r)); err != nil {
			return true, err
		}
		if !was.version.IsZero() {
			c.replacedBytes += int64(len(c.diskKey) + encodedBytes(r))
		}
	}
	sums.into(c)
	// Ingested tables are durable at once. The deltas and the caller's result depend on the stored heads, so those must
	// be durable too. So must the tree's checkpoint and corrections, which no sync mode waits for.
	if err := p.syncLog(); err != nil || len(chosen) == 0 {
		return true, err
	}
	if err := p.commitTables(c, run.span(), chosen); err != nil {
		return true, errors.Join(err, p.removeUningested())
	}
	for part := range slices.Chunk(chosen, maxPrefetch) {
		p.cache.prefetch(len(part), func(i int) place { return place{part[i].Place, part[i].Key} })
		for _, r := range part {
			y.did(0)
			p.recache(place{r.Place, r.Key}, headOf(r))
		}
	}
	return true, nil
}

// splitFor splits the leaves of the hash tree that a sorted batch alone would crowd. To split them afterward, the store
// would have to read the batch again.
func (p *Pebble) splitFor(records []kv.Record) {
	var expected []delta
	var y yielder
	for len(records) > 0 {
		_, at := p.tree.root.leaf(site{}, digitsOf(records[0].Place))
		var leaf block
		for expected = expected[:0]; len(records) > 0 && at.holds(digitsOf(records[0].Place)); records = records[1:] {
			r := &records[0]
			d := delta{prefix: digitsOf(r.Place), count: 1, size: classOf(len(r.Key) + encodedBytes(r))}
			y.did(0)
			leaf.add(at, d)
			expected = append(expected, d)
		}
		if leaf.crowded(at) {
			_, _ = p.recount(at.prefix, expected...) // after an error, maintainTree splits the leaf
		}
	}
}

// commitTables is like commit, for sorted records in a fenced span. The change's batch holds only their metadata.
func (p *Pebble) commitTables(c *change, fenced span, records []*kv.Record) (err error) {
	var within keySpan
	within.start, within.end = diskBounds(place{id: fenced.first}, fenced.last)
	kept, excise := p.planExcise(within)
	if err := p.writeTable(recordsTable, func(table *sstable.Writer) error { return addMerged(table, records, kept) }); err != nil {
		return err
	}
	p.tree.lanes[0].RLock()
	defer p.tree.lanes[0].RUnlock()
	if err := p.addJournal(c); err != nil {
		return err
	}
	metadata, err := sortedOperations(c.batch)
	if err != nil {
		return err
	}
	if err := p.writeTable(metaTable, func(table *sstable.Writer) error { return addOperations(table, metadata) }); err != nil {
		return err
	}
	first := appendDiskKey(nil, records[0].Place, records[0].Key)
	if len(kept) > 0 && less(kept[0].diskKey, first) {
		first = kept[0].diskKey
	}
	if err := p.probeTables(within, metadata[0].key, first); err != nil {
		return err
	}
	paths := []string{p.fs.PathJoin(p.dir, metaTable), p.fs.PathJoin(p.dir, recordsTable)}
	resumeDirectReads := p.direct.Suspend()
	defer resumeDirectReads()
	if excise {
		err = p.ingestReplacing(paths, within)
	} else {
		err = p.db.Ingest(context.Background(), paths)
	}
	if err = cmp.Or(err, p.usable()); err != nil {
		p.clearCaches()
		return uncertain(err)
	}
	p.account(c)
	return nil
}

// probeTables verifies the blocks that Pebble will read during an ingestion: those at the first key of each new table,
// and those next to the records' span. Pebble does not survive corruption there. It may retry a flush forever, which
// also blocks salvage, or discard intact records (see checkEdges). An iterator of the database would not do, because it
// skips the blocks under a range deletion.
func (p *Pebble) probeTables(records keySpan, firstKeys ...[]byte) error {
	affected := func(info *pebble.SSTableInfo) bool {
		bounds := boundsOf(info)
		_, overlaps := records.intersect(bounds)
		return overlaps || slices.ContainsFunc(firstKeys, bounds.holds)
	}
	return p.eachTable(context.Background(), affected, func(t *tableFile) (err error) {
		if _, overlaps := records.intersect(t.bounds); overlaps {
			err = t.checkEdges(records)
		}
		for _, key := range firstKeys {
			if err == nil && t.bounds.holds(key) {
				err = t.checkEdges(keySpan{t.bounds.start, key})
			}
		}
		if isCorrupt(err) {
			p.countCorrupt(err)
			p.suspects.add(t.name)
		}
		return err
	})
}

// addMerged adds sorted records to a table, and those of the kept records that have other keys.
func addMerged(table *sstable.Writer, records []*kv.Record, kept []rawRecord) (err error) {
	var diskKey, raw []byte
	var y yielder
	for _, r := range records {
		diskKey = appendDiskKey(diskKey[:0], r.Place, r.Key)
		for ; len(kept) > 0 && err == nil && !less(diskKey, kept[0].diskKey); kept = kept[1:] {
			if less(kept[0].diskKey, diskKey) {
				err = table.Set(kept[0].diskKey, kept[0].raw)
			}
		}
		if err != nil {
			return err
		}
		n := encodedBytes(r)
		y.did(n)
		raw = slices.Grow(raw[:0], n)[:n]
		encodeRecord(raw, diskKey, r)
		err = table.Set(diskKey, raw)
	}
	for ; len(kept) > 0 && err == nil; kept = kept[1:] {
		err = table.Set(kept[0].diskKey, kept[0].raw)
	}
	return err
}

// writeTable creates and syncs a table in the store's directory.
func (p *Pebble) writeTable(name string, fill func(*sstable.Writer) error) error {
	file, err := p.fs.Create(p.fs.PathJoin(p.dir, name), compactionCategory)
	if err != nil {
		return err
	}
	o := p.pebbleOptions()
	o.EnsureDefaults()
	table := sstable.NewWriter(objstorageprovider.NewFileWritable(&writebackFile{File: file}), o.MakeWriterOptions(0, p.db.TableFormat()))
	return errors.Join(fill(table), table.Close())
}

// operation is a set or a delete in a batch.
type operation struct {
	key, value []byte
	kind       pebble.InternalKeyKind
	number     int
}

// sortedOperations returns the last operation on each key of a batch, in key order.
func sortedOperations(b *pebble.Batch) ([]operation, error) {
	ops := make([]operation, 0, b.Count())
	for reader := b.Reader(); len(reader) > 0; {
		kind, key, value, _, err := reader.Next()
		if err != nil {
			return nil, err
		}
		ops = append(ops, operation{key, value, kind, len(ops)})
	}
	slices.SortFunc(ops, func(a, b operation) int {
		if c := bytes.Compare(a.key, b.key); c != 0 {
			return c
		}
		return b.number - a.number
	})
	return slices.CompactFunc(ops, func(a, b operation) bool { return bytes.Equal(a.key, b.key) }), nil
}

func addOperations(table *sstable.Writer, ops []operation) error {
	for _, op := range ops {
		if err := table.Raw().Add(pebble.MakeInternalKey(op.key, 0, op.kind), op.value, false); err != nil {
			return err
		}
	}
	return nil
}

// writebackFile passes a table to the disk in small pieces, so that no sync of a log waits behind the whole table.
// vfs.NewSyncingFile would hold back the last megabyte, which is half of an ingested table.
type writebackFile struct {
	vfs.File
	written, started int64
}

// Write implements io.Writer.
func (f *writebackFile) Write(p []byte) (int, error) {
	const piece = 128 << 10
	n, err := f.File.Write(p)
	f.written += int64(n)
	if whole := f.written / piece * piece; err == nil && whole > f.started {
		f.started = whole
		_, err = f.SyncTo(whole)
	}
	return n, err
}

// removeUningested removes the tables that an error or a crash has left behind.
func (p *Pebble) removeUningested() (err error) {
	for _, name := range []string{recordsTable, metaTable} {
		if failed := p.fs.Remove(p.fs.PathJoin(p.dir, name)); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return err
}
