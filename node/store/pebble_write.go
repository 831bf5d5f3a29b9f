package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	stripeCount = 1024
	// chunkRecords bounds how many records, and so stripes, one commit covers: a large batch of a transfer must not keep
	// the small ones of clients waiting for as long as its version checks take.
	chunkRecords = 64

	// Two syncs of the log begin so far apart for each record that waits for the disk, but never more than maxSyncApart.
	syncPerWrite = 200 * time.Microsecond
	maxSyncApart = 4 * time.Millisecond
)

// stripe serializes the writers of a key, and of whatever other keys fall to it.
type stripe struct {
	mu       sync.Mutex
	unsynced atomic.Int64  // commits under this stripe that are visible and not synced yet
	epoch    atomic.Uint64 // odd while the cache and the database may differ; see pebble_cache.go
}

// stripeOf uses the last bytes of an identifier, because the first bytes are similar for all keys of a server.
func stripeOf(id ring.ID) uint16 { return binary.BigEndian.Uint16(id[len(id)-2:]) % stripeCount }

// lockStripes begins a change of keys with these identifiers, at least one: it locks their stripes, in the one order
// that all take.
func (p *Pebble) lockStripes(ids []ring.ID) *change {
	numbers := make([]uint16, len(ids))
	for i, id := range ids {
		numbers[i] = stripeOf(id)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	c := &change{deltas: make([]delta, 0, len(ids)), stripes: make([]*stripe, len(numbers)), latch: &p.tree.lanes[numbers[0]%laneCount]}
	for i, n := range numbers {
		c.stripes[i] = &p.stripes[n]
		c.stripes[i].mu.Lock()
	}
	return c
}

func unlock(stripes []*stripe) {
	for _, s := range stripes {
		s.mu.Unlock()
	}
}

// change is one commit from the decision to the disk.
type change struct {
	stripes []*stripe
	latch   *lane
	batch   *pebble.Batch
	deltas  []delta // of the hash tree
	waits   bool    // it is committed, and its sync to be waited for

	tombstones, tombstoneBytes, leases int64 // more than before
}

// commit makes the batch visible and gives it its place in the log. The stripes are locked before, and not any more
// after.
func (p *Pebble) commit(c *change) error {
	defer unlock(c.stripes)
	if c.batch.Empty() && !p.sawUnsynced(c) {
		return nil
	}
	c.latch.RLock()
	defer c.latch.RUnlock()
	if len(c.deltas) > 0 {
		if err := p.tree.journal(c.batch, c.deltas); err != nil {
			return err
		}
	}
	if err := p.writeThrough(c); err != nil {
		return uncertain(err)
	}
	p.tree.add(c.deltas)
	if slices.ContainsFunc(c.deltas, func(d delta) bool { return d.count <= 0 }) {
		p.space.noteGarbage()
	}
	p.deleted.Add(c.tombstones)
	if c.tombstoneBytes != 0 {
		p.deletedBytes.Add(c.tombstoneBytes)
	}
	p.expiring.Add(c.leases)
	return nil
}

// uncertain is the error of a commit that failed, also for want of room: what it was to store may be in the log.
func uncertain(err error) error { return fmt.Errorf("%w: %w", kv.ErrStore, err) }

// publish makes the batch visible.
func (p *Pebble) publish(c *change) error {
	if p.opts.Sync != SyncAlways {
		if err := p.db.Apply(c.batch, pebble.NoSync); err != nil {
			return err
		}
		p.dirty.Store(true)
		return nil
	}
	if c.batch.Empty() {
		// An empty commit has what was found before it in the log. See the package comment.
		if err := c.batch.LogData(nil, nil); err != nil {
			return err
		}
	}
	for _, s := range c.stripes {
		s.unsynced.Add(1)
	}
	c.waits = true
	if err := p.db.ApplyNoSyncWait(c.batch, pebble.Sync); err != nil {
		return err
	}
	p.waiting.Add(int64(len(c.deltas))) // settle takes them off, which it is not asked to after an error
	return nil
}

// leans reports whether what was found under the stripes may not be synced yet. Without SyncAlways, nothing ever counts
// as unsynced.
func (p *Pebble) sawUnsynced(c *change) bool {
	return slices.ContainsFunc(c.stripes, func(s *stripe) bool { return s.unsynced.Load() > 0 })
}

// settle waits for the disk.
func (p *Pebble) awaitSync(c *change) error {
	if c.waits {
		watch := p.watchDisk()
		err := c.batch.SyncWait()
		watch.Stop()
		p.waiting.Add(-int64(len(c.deltas)))
		if err != nil {
			if !p.space.closing.Load() {
				p.fail(err)
			}
			return err
		}
		for _, s := range c.stripes {
			s.unsynced.Add(-1)
		}
	}
	return c.batch.Close()
}

// syncPause is called after each sync of the log, and returns how long the next one waits for company. A sync costs as
// much CPU as some writes, which on a busy machine then wait longer for a processor than they do here. A slow disk has
// them wait for each other anyway.
func (p *Pebble) syncPause() time.Duration {
	apart := min(time.Duration(p.waiting.Load())*syncPerWrite, maxSyncApart)
	now := time.Now().UnixNano()
	pause := min(max(apart-time.Duration(now-p.syncBegan.Load()), 0), apart) // also if the clock was set
	p.syncBegan.Store(now + int64(pause))
	return pause
}

// awaitSyncAll waits for all changes; the error is that of the first one that failed.
func (p *Pebble) awaitSyncAll(changes []*change) error {
	var failed error
	for _, c := range changes {
		if err := p.awaitSync(c); err != nil && failed == nil {
			failed = uncertain(err)
		}
	}
	return failed
}

// Apply implements kv.Store.
func (p *Pebble) Apply(records []kv.Record) ([]kv.Version, error) {
	versions := make([]kv.Version, len(records))
	err := p.write(records, p.space.admit, func(same []slot, was kv.Version) *kv.Record { return applied(records, same, was, versions) })
	if err != nil {
		return nil, storeError(fmt.Sprintf("apply %d records", len(records)), err)
	}
	return versions, nil
}

// Replace implements kv.Store. Unlike Apply, it may use the disk space that PebbleOptions.ReserveBytes keeps free. This
// is safe because each caller has already checked for space with Writable, unless the caller is only moving records
// that are already committed.
func (p *Pebble) Replace(records []kv.Record, stored []kv.Version) ([]bool, error) {
	done := make([]bool, len(records))
	err := p.write(records, p.space.admitMove, func(same []slot, was kv.Version) *kv.Record { return replaced(records, same, was, stored, done) })
	if err != nil {
		return nil, storeError(fmt.Sprintf("replace %d records", len(records)), err)
	}
	return done, nil
}

// write stores, of the records of each key, what choose makes of the version that is there; nil leaves it as it is.
// admit says whether there is room for so many bytes.
func (p *Pebble) write(records []kv.Record, admit func(bytes int) error, choose func(same []slot, was kv.Version) *kv.Record) error {
	if err := p.usable(); err != nil {
		return err
	}
	bytes, receipts := 0, false
	for i := range records {
		bytes += len(records[i].Key) + encodedBytes(&records[i])
		receipts = receipts || records[i].Receipts != "" || records[i].Form == kv.Stream
	}
	err := admit(bytes)
	if err != nil && addNoData(p, records) {
		err = p.space.admitDrop()
	}
	if err == nil && receipts && p.opts.BeforeReceipts != nil {
		err = p.opts.BeforeReceipts()
	}
	if err != nil {
		return err
	}
	slots := inOrder(records)
	var changes []*change
	var failed error
	for len(slots) > 0 && failed == nil {
		n := min(chunkRecords, len(slots))
		for n < len(slots) && slots[n].id == slots[n-1].id {
			n++ // the records of a key stay together
		}
		var c *change
		if c, failed = p.writeChunk(records, slots[:n], choose); c != nil {
			changes = append(changes, c)
		}
		slots = slots[n:]
	}
	return errors.Join(failed, p.awaitSyncAll(changes))
}

// writeChunk commits what is chosen of a part of the records.
func (p *Pebble) writeChunk(records []kv.Record, slots []slot, choose func(same []slot, was kv.Version) *kv.Record) (*change, error) {
	ids := make([]ring.ID, len(slots))
	for i := range slots {
		ids[i] = slots[i].id
	}
	c := p.lockStripes(ids)
	c.batch = p.db.NewBatch()
	if err := p.fill(c, records, slots, choose); err != nil {
		unlock(c.stripes)
		return nil, errors.Join(err, c.batch.Close())
	}
	if err := p.commit(c); err != nil {
		return nil, err
	}
	return c, nil
}

// fill puts what is chosen of the records into the batch of a change.
func (p *Pebble) fill(c *change, records []kv.Record, slots []slot, choose func(same []slot, was kv.Version) *kv.Record) error {
	stored := &newReader{p: p}
	diskKey := make([]byte, 0, 64)
	var err error
	for len(slots) > 0 && err == nil {
		same := slots[:sameKey(records, slots)]
		slots = slots[len(same):]
		id, key := same[0].id, records[same[0].record].Key
		diskKey = appendDiskKey(diskKey[:0], id, key)
		was, cached := p.cachedHead(id, key)
		if !cached {
			if was, err = p.headIn(stored, diskKey); err != nil {
				break
			}
		}
		if r := choose(same, was.version); r != nil {
			c.deltas = append(c.deltas, deltaOf(id, key, was.version, r.Version))
			err = errors.Join(put(c.batch, diskKey, r), c.index(diskKey, was, headOf(r)))
		}
	}
	return errors.Join(err, stored.finish())
}

// put encodes a record straight into a batch.
func put(b *pebble.Batch, diskKey []byte, r *kv.Record) error {
	op := b.SetDeferred(len(diskKey), encodedBytes(r))
	copy(op.Key, diskKey)
	encodeRecord(op.Value, diskKey, r)
	return op.Finish()
}

// Drop implements kv.Store. It frees space, so it works even when the disk is too full for Apply, as long as the log
// has space.
func (p *Pebble) Drop(entries []kv.Entry) (int, error) {
	if err := p.usable(); err != nil {
		return 0, err
	}
	if err := p.space.admitDrop(); err != nil {
		return 0, err
	}
	dropped := 0
	var changes []*change
	var failed error
	for chunk := range slices.Chunk(entries, chunkRecords) {
		c, err := p.dropChunk(chunk)
		if err != nil {
			failed = err
			break
		}
		dropped += len(c.deltas)
		changes = append(changes, c)
	}
	if err := errors.Join(failed, p.awaitSyncAll(changes)); err != nil {
		return dropped, storeError(fmt.Sprintf("drop %d records", len(entries)), err)
	}
	return dropped, nil
}

// dropChunk deletes those of the records that still have the given version.
func (p *Pebble) dropChunk(entries []kv.Entry) (*change, error) {
	ids := make([]ring.ID, len(entries))
	for i := range entries {
		ids[i] = placeOf(entries[i].Place, entries[i].Key)
	}
	c := p.lockStripes(ids)
	c.batch = p.db.NewIndexedBatch()
	var diskKey []byte
	for i, e := range entries {
		diskKey = appendDiskKey(diskKey[:0], ids[i], e.Key)
		stored, err := p.headIn(c.batch, diskKey)
		if err == nil && !stored.version.IsZero() && stored.version == e.Version {
			c.deltas = append(c.deltas, deltaOf(ids[i], e.Key, stored.version, kv.Version{}))
			err = errors.Join(c.batch.Delete(diskKey, nil), c.index(diskKey, stored, head{}))
		}
		if err != nil {
			unlock(c.stripes)
			return nil, errors.Join(err, c.batch.Close())
		}
	}
	if err := p.commit(c); err != nil {
		return nil, err
	}
	return c, nil
}
