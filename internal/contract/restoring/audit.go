package restoring

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/kv"
)

// AuditPage is the result of Server.Audit.
type AuditPage struct {
	Sum  kv.Summary
	Next kv.Cursor // where the next page begins
	Done bool      // the page ends at the ring's highest position
}

// Audited reports whether a closed ring must keep a loaded record unchanged until it expires. Tombstones can be purged,
// and the ring's own settings can be newer than the snapshot's.
func Audited(key []byte, tombstone bool) bool {
	return !tombstone && keyspace.KindOf(key) != keyspace.Setting
}

// Hash returns a record's contribution to AuditPage.Sum. Clients and servers of different releases must agree on it.
func Hash(key []byte, v kv.Version) uint64 {
	var b [24]byte
	binary.BigEndian.PutUint64(b[:], xxhash.Sum64(key))
	binary.BigEndian.PutUint64(b[8:], v.Time)
	binary.BigEndian.PutUint64(b[16:], v.Origin)
	return xxhash.Sum64(b[:])
}
