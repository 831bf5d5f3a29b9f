package replica

import (
	"encoding/binary"
	"math"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// CacheSender is a reserved sender ID. If a journal's receipts begin with an entry for it, they all belong to caches.
// The journal's key cannot show that, because all databases share the journal of a hash tag.
const CacheSender = math.MaxUint64

// Disposable reports whether the tombstone of a key may be purged before the grace period has passed.
func (r *Replica) Disposable(at ring.ID, key []byte) bool {
	cache := r.Disposer()
	if cache == nil || !cache.Disposable(key) {
		return false
	}
	if !kv.IsJournal(key) {
		return true
	}
	journal, _, err := r.Store.GetAt(at, key)
	return err == nil && (journal.Receipts == "" || firstSender(journal.Receipts) == CacheSender)
}

// firstSender returns the ID of the first sender in some receipts, or 0. Package serve defines their encoding.
func firstSender(receipts kv.Receipts) uint64 {
	head := []byte(receipts[:min(len(receipts), binary.MaxVarintLen64+8)])
	_, n := binary.Uvarint(head)
	if n <= 0 || len(head) < n+8 {
		return 0
	}
	return binary.BigEndian.Uint64(head[n:])
}

// notePurged records the versions of tombstones for PurgedSince. It must be called before they are dropped.
func (r *Replica) notePurged(entries []kv.Entry) {
	cache := r.Disposer()
	if cache == nil {
		return
	}
	for i := range entries {
		if cache.Disposable(entries[i].Key) {
			hlc.Raise(&r.purged, entries[i].Version.Time)
		}
	}
}

// PurgedSince reports whether this server has dropped a disposable tombstone that was written at or after a
// Version.Time. A caller that has found a key missing must call it afterward, because a purge may be running.
func (r *Replica) PurgedSince(time uint64) bool { return r.purged.Load() >= max(time, 1) }
