package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Snapshot is a read-only view of a store at one moment. While it is open, the store cannot reclaim the disk space of
// the records that existed at that moment. A snapshot does not survive a restart.
type Snapshot struct {
	store    *Pebble
	snapshot *pebble.Snapshot
}

// Snapshot returns a view of the store's current contents. The caller must close it before closing the store.
func (p *Pebble) Snapshot() *Snapshot { return &Snapshot{p, p.db.NewSnapshot()} }

// GetAt returns the record that a key had when the snapshot was taken. See [Pebble.GetAt].
func (s *Snapshot) GetAt(at ring.ID, key []byte) (r kv.Record, ok bool, err error) {
	diskKey := appendDiskKey(nil, placeOf(at, key), key)
	raw, closer, err := s.snapshot.Get(diskKey)
	if errors.Is(err, pebble.ErrNotFound) {
		return kv.Record{}, false, nil
	}
	if err == nil {
		r, err = decodeRecord(diskKey, raw)
		err = errors.Join(err, closer.Close())
	}
	if isCorrupt(err) {
		s.store.countCorrupt(err)
		_, _ = s.store.headIn(s.store.db, diskKey) // starts the repair if the current record is corrupt too
	}
	if err != nil {
		return kv.Record{}, false, storeError(fmt.Sprintf("get the record at %v from a snapshot", at), err)
	}
	return r, true, nil
}

// Close releases the snapshot.
func (s *Snapshot) Close() error { return s.snapshot.Close() }
