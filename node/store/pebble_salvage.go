package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/chordkv/chord/ring"
)

// Salvage removes a corrupt table block from the database. As long as the block exists, no iterator can pass it.
// Records of other tables in the block's key range are then not listed, and neither are new writes to that range. In
// addition, compactions of the table fail, and an attempt to read the block can cost 100 ms.
//
// Salvage first adds the block's key range to the list of lost spans. It then writes the readable records of that range
// to a new table, which atomically replaces everything in the range.

// salvageBackoff is how long the store waits after a failed salvage before it attempts another.
const salvageBackoff = 10 * time.Minute

// metaDamage stands for a possibly corrupt block anywhere in the metadata, which sorts before the records.
var metaDamage = damage{from: string([]byte{recordSpace}), block: true}

// askSalvage queues a corrupt block for salvage. If the queue is full, it drops the request, because a later read finds
// the block again.
func (t *treeState) askSalvage(d damage) {
	select {
	case t.toSalvage <- d:
	default:
	}
}

// salvage removes a corrupt block, if the block still exists, and recounts the affected leaves of the hash tree.
func (p *Pebble) salvage(d damage) error {
	began := time.Now()
	if p.space.full.Load() || began.Before(p.salvageAfter) {
		return nil
	}
	found, kept, err := p.cutOut(d)
	if err != nil {
		p.salvageAfter = time.Now().Add(salvageBackoff)
		return fmt.Errorf("cannot remove a corrupt block: %w", err)
	}
	if found == nil {
		return nil
	}
	p.opts.Log.Warn().Hex("from", found.start).Hex("to", found.end).Int("kept", kept).Dur("took", time.Since(began)).
		Msg("removed a corrupt block from an SSTable; the block's records will be fetched from other replicas")
	if found.start[0] == metaSpace {
		if err := p.checkpoint(); err != nil { // the tree in memory is intact
			return err
		}
	}
	ids, ok := found.span()
	if !ok {
		return nil
	}
	// Bound: each iteration advances to the next leaf that overlaps the removed range.
	for prefix, last := prefixOf(ids.first), prefixOf(ids.last); ; {
		r, err := p.recount(prefix)
		if err != nil {
			return err
		}
		prefix = prefixOf(r.span.last) + 1
		if prefix == 0 || prefix > last {
			return nil
		}
	}
}

// keySpan is a range of disk keys. It includes start and excludes end.
type keySpan struct{ start, end []byte }

// span returns the ring positions of the records that s can contain. It reports false if s contains only metadata.
func (s keySpan) span() (ids span, ok bool) {
	return span{idOf(s.start), idOf(s.end)}, s.end[0] > metaSpace && !bytes.Equal(s.end, []byte{recordSpace})
}

// idOf returns the ring position in a disk key. For a key that sorts before or after all records, it returns the lowest
// or highest position.
func idOf(diskKey []byte) (id ring.ID) {
	switch {
	case diskKey[0] > recordSpace:
		return id.Prev()
	case diskKey[0] == recordSpace:
		copy(id[:], diskKey[1:])
	}
	return id
}

// cutOut replaces the range around a corrupt block with the readable records of that range. It returns the range and
// the number of records kept. The range is nil if the block no longer exists.
func (p *Pebble) cutOut(d damage) (found *keySpan, kept int, err error) {
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: []byte{metaSpace}, UpperBound: []byte{recordSpace + 1}})
	if err != nil {
		return nil, 0, err
	}
	e := edges{it, p.gap()}
	found = e.around([]byte(d.from))
	if err = closeWalked(it); err != nil || found == nil {
		return nil, 0, err
	}
	if ids, ok := found.span(); ok {
		if err := p.recordLost(ids); err != nil {
			return nil, 0, err
		}
	}
	if found.start[0] == metaSpace {
		if err := p.invalidateMeta(); err != nil {
			return nil, 0, err
		}
	}
	if err := p.db.Flush(); err != nil { // flush most of the data before blocking all writes
		return nil, 0, err
	}
	for i := range p.stripes { // in the order of lockStripes
		p.stripes[i].mu.Lock()
		p.stripes[i].epoch.Add(1)
	}
	p.cache.clear()
	p.tree.recounts.Lock()
	p.lost.mu.Lock()
	p.promises.mu.Lock()
	defer func() {
		p.promises.mu.Unlock()
		p.lost.mu.Unlock()
		p.tree.recounts.Unlock()
		for i := range p.stripes {
			p.stripes[i].epoch.Add(1)
			p.stripes[i].mu.Unlock()
		}
	}()
	if err := p.db.Flush(); err != nil {
		return nil, 0, err
	}
	keys, err := p.keysWithin(found.start, found.end)
	if err != nil {
		return nil, 0, err
	}
	kept, err = p.replaceWithin(found.start, found.end, keys)
	return found, kept, err
}

// invalidateMeta durably prepares for the removal of a block that may hold metadata. It deletes the marker of the time
// index and the tree's checkpoint, so that the next start rebuilds the index, and also the tree unless a new checkpoint
// exists by then. The list of lost spans and the promises cannot be rebuilt from the records, so invalidateMeta
// rewrites them from memory.
func (p *Pebble) invalidateMeta() error {
	p.lost.mu.Lock()
	defer p.lost.mu.Unlock()
	p.promises.mu.Lock()
	defer p.promises.mu.Unlock()
	b := p.db.NewBatch()
	err := errors.Join(b.Delete(indexKey, nil), b.Delete(checkpointKey, nil), p.writePromises(b))
	for _, s := range p.lost.all() {
		err = errors.Join(err, b.Set(appendLostKey(nil, s), nil, nil))
	}
	if err == nil {
		err = b.Commit(pebble.Sync)
	}
	return errors.Join(err, b.Close())
}

// edges finds the boundaries of a corrupt block. A forward iterator fails just after the table's last readable key
// before the block. A backward iterator fails just before the first readable key after the block, or before the second,
// because it reads one key ahead. The table can be cut at those keys.
type edges struct {
	it  *pebble.Iterator
	gap int // adjacent records are about 2^gap apart
}

// around returns the range of the corrupt block that an iterator met at the given disk key, or nil if the block no
// longer exists. The range starts with a readable key, if there is one. An attempt to read the block can cost 100 ms,
// so around probes at doubling distances. If a probe also skips the next corrupt block, the range covers both blocks,
// and the records between them are lost too.
func (e edges) around(from []byte) *keySpan {
	start := e.before(from)
	if start == nil {
		return nil
	}
	ok := e.seekAfter(idOf(from))
	if !ok {
		ok = e.it.Last()
	}
	end := []byte{recordSpace + 1}
	for ; ok; ok = e.it.Prev() {
		if bytes.Compare(e.it.Key(), start) <= 0 {
			return nil
		}
		end = append(end[:0], e.it.Key()...)
	}
	if e.it.Error() == nil {
		return nil
	}
	return &keySpan{start, end}
}

// before returns the last readable key before the block, or the lowest possible key if there is none. It returns nil if
// the block no longer exists.
func (e edges) before(from []byte) (start []byte) {
	for k := e.gap; ; k++ {
		target := []byte{metaSpace}
		if at := idOf(from); k < ring.Bits && ring.PowerOfTwo(k).Less(at) {
			target = appendDiskKey(nil, ring.Distance(ring.PowerOfTwo(k), at), nil)
		}
		for ok := e.it.SeekGE(target); ok; ok = e.it.Next() {
			if bytes.Compare(e.it.Key(), from) >= 0 {
				return nil
			}
			start = append(start[:0], e.it.Key()...)
		}
		switch {
		case e.it.Error() == nil:
			return nil
		case start != nil:
			return start
		case len(target) == 1:
			return target // no readable key precedes the block
		}
	}
}

// seekAfter moves the iterator to a readable key after the block. It reports false if it finds none.
func (e edges) seekAfter(at ring.ID) bool {
	if at.IsZero() { // the block may hold only metadata, so try the first record
		found := e.it.SeekGE([]byte{recordSpace})
		if found {
			return true
		}
	}
	for k := e.gap; k < ring.Bits; k++ {
		target := at.Add(ring.PowerOfTwo(k))
		if target.Less(at) {
			return false
		}
		found := e.it.SeekGE(appendDiskKey(nil, target, nil))
		if found || e.it.Error() == nil {
			return found
		}
	}
	return false
}

// keysWithin returns the readable keys of all tables in the range from start to end. It also verifies that each table
// is readable at both ends of the range. Pebble does not check this when it cuts a table, and would discard the whole
// part of the table beyond an unreadable end.
func (p *Pebble) keysWithin(start, end []byte) (keys [][]byte, err error) {
	levels, err := p.db.SSTables(pebble.WithKeyRangeFilter(start, end))
	if err != nil {
		return nil, err
	}
	for _, level := range levels {
		for i := range level {
			if keys, err = p.keysOf(&level[i], start, end, keys); err != nil {
				return nil, fmt.Errorf("table %v: %w", level[i].BackingSSTNum, err)
			}
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal), nil
}

func (p *Pebble) keysOf(table *pebble.SSTableInfo, start, end []byte, keys [][]byte) (_ [][]byte, err error) {
	file, err := p.fs.Open(p.fs.PathJoin(p.dir, table.BackingSSTNum.String()+".sst"))
	if err != nil {
		return nil, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	o := p.pebbleOptions()
	o.EnsureDefaults()
	reader, err := sstable.NewReader(context.Background(), readable, o.MakeReaderOptions())
	if err != nil {
		return nil, errors.Join(err, readable.Close())
	}
	defer func() { err = errors.Join(err, reader.Close()) }()
	it, err := reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }() // its error has already been handled
	if bytes.Compare(table.Smallest.UserKey, start) < 0 {
		edge := it.SeekLT(start, 0)
		if edge == nil && it.Error() != nil {
			return nil, errCorruptEdge
		}
	}
	if bytes.Compare(table.Largest.UserKey, end) >= 0 {
		edge := it.SeekGE(end, 0)
		if edge == nil && it.Error() != nil {
			return nil, errCorruptEdge
		}
	}
	for kv := it.SeekGE(start, 0); kv != nil && bytes.Compare(kv.K.UserKey, end) < 0; kv = it.Next() {
		keys = append(keys, bytes.Clone(kv.K.UserKey))
	}
	if it.Error() == nil {
		return keys, nil
	}
	if err := it.Error(); !isCorrupt(err) {
		return nil, err
	}
	for kv := it.SeekLT(end, 0); kv != nil && bytes.Compare(kv.K.UserKey, start) >= 0; kv = it.Prev() {
		keys = append(keys, bytes.Clone(kv.K.UserKey))
	}
	if err := it.Error(); !isCorrupt(err) {
		return nil, err
	}
	return keys, nil
}

// replaceWithin atomically replaces everything in the range from start to end with the readable records of the given
// keys. It returns the number of records kept.
func (p *Pebble) replaceWithin(start, end []byte, keys [][]byte) (kept int, err error) {
	path := p.fs.PathJoin(p.dir, "salvage.sst")
	file, err := p.fs.Create(path, compactionCategory)
	if err != nil {
		return 0, err
	}
	defer func() {
		if failed := p.fs.Remove(path); !errors.Is(failed, fs.ErrNotExist) { // ingestion has removed the file, if it succeeded
			err = errors.Join(err, failed)
		}
	}()
	o := p.pebbleOptions()
	o.EnsureDefaults()
	table := sstable.NewWriter(objstorageprovider.NewFileWritable(file), o.MakeWriterOptions(0, p.db.TableFormat()))
	for _, key := range keys {
		raw, closer, err := p.db.Get(key)
		if errors.Is(err, pebble.ErrNotFound) || isCorrupt(err) {
			continue
		}
		if err == nil {
			err = errors.Join(table.Set(key, raw), closer.Close())
			kept++
		}
		if err != nil {
			return kept, errors.Join(err, table.Close())
		}
	}
	if err := table.Close(); err != nil {
		return kept, err
	}
	within := pebble.KeyRange{Start: start, End: end}
	if kept == 0 {
		return kept, p.db.Excise(context.Background(), within)
	}
	_, err = p.db.IngestAndExcise(context.Background(), []string{path}, nil, nil, within)
	return kept, err
}
