package store

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Expire implements kv.Store. Like Drop, it frees space, so it works even when the disk is too full for Apply.
func (p *Pebble) Expire(before int64, limit int) ([][]byte, error) {
	keys, err := p.expire(before, limit)
	if err != nil {
		return keys, storeError("expire records", err)
	}
	return keys, nil
}

func (p *Pebble) expire(before int64, limit int) (keys [][]byte, err error) {
	if p.expiring.Load() <= 0 || before <= 0 {
		return nil, p.usable()
	}
	if err := errors.Join(p.usable(), p.space.admitDrop()); err != nil {
		return nil, err
	}
	entries, err := p.leases(uint64(before), limit)
	var changes []*change
	for chunk := range slices.Chunk(entries, chunkRecords) {
		if err != nil {
			break
		}
		var c *change
		c, err = p.expireChunk(chunk)
		if c != nil {
			changes = append(changes, c)
			for _, entry := range chunk {
				keys = append(keys, userKey(entry[indexOverhead:]))
			}
		}
	}
	return keys, errors.Join(err, p.awaitSync(changes))
}

// leases returns up to limit entries of the expiry index whose time is earlier than the given bound, oldest first.
func (p *Pebble) leases(before uint64, limit int) (entries [][]byte, err error) {
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: appendIndexKey(nil, expirySpace, 0, nil), UpperBound: appendIndexKey(nil, expirySpace, before, nil)})
	if err != nil {
		return nil, err
	}
	for ok := it.First(); ok && len(entries) < limit; ok = it.Next() {
		entries = append(entries, bytes.Clone(it.Key()))
	}
	return entries, errors.Join(it.Error(), it.Close())
}

// expireChunk commits tombstones for the records that still match their entries in the expiry index. It deletes any
// entry that matches no record.
func (p *Pebble) expireChunk(entries [][]byte) (*change, error) {
	ids := make([]ring.ID, len(entries))
	for i, e := range entries {
		ids[i] = placeIn(e[indexOverhead:])
	}
	c := p.lockStripes(ids)
	c.batch = p.db.NewBatch()
	for _, entry := range entries {
		if err := p.expireEntry(c, entry); err != nil {
			unlock(c.stripes)
			return nil, errors.Join(err, c.batch.Close())
		}
	}
	if err := p.commit(c); err != nil {
		return nil, err
	}
	return c, nil
}

func (p *Pebble) expireEntry(c *change, entry []byte) error {
	diskKey := entry[indexOverhead:]
	raw, closer, err := p.db.Get(diskKey)
	var r kv.Record
	if err == nil {
		r, err = decodeRecord(diskKey, raw)
		err = errors.Join(err, closer.Close())
	}
	switch {
	case isCorrupt(err):
		p.sawCorrupt(diskKey, err)
		p.exclude(damageAt(diskKey))
	case errors.Is(err, pebble.ErrNotFound):
	case err != nil:
		return fmt.Errorf("cannot read the record at %v: %w", placeIn(diskKey), err)
	case bytes.Equal(headOf(&r).entryKey(diskKey), entry):
		gone := expired(r)
		return errors.Join(put(c.batch, diskKey, &gone), c.index(diskKey, headOf(&r), headOf(&gone)))
	}
	if there, err := p.indexed(entry); err != nil || !there {
		return err
	}
	c.counted(entry, -1)
	return c.batch.Delete(entry, nil)
}
