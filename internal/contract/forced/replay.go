package forced

import (
	"context"

	"github.com/chordkv/chord/node/kv"
)

// Ring is what a server needs to replay the records that it has set aside. Only owners with kv.Config.PeerToPeer accept
// these operations. See docs/decisions/0059-replaying-returned-disks.md.
type Ring interface {
	// Inspect returns the committed record of each key, without its receipts. Unlike a get, it also returns tombstones
	// and histories, and leaves the log in a collection's head. If bare is true, it omits the values.
	Inspect(ctx context.Context, keys [][]byte, bare bool) []Inspected
	// Replay commits records under their own versions. The error is kv.ErrCondition if a key no longer has the expected
	// version.
	Replay(ctx context.Context, offers []Offer) []error
	// DoBatch executes ordinary operations.
	DoBatch(ctx context.Context, ops []kv.Op) []kv.Answer

	// Disk identifies the local store.
	Disk() Disk
	// Rejoined reports whether the server has set aside all its records that a forced election has abandoned, and will
	// accept no more of them.
	Rejoined(ctx context.Context, loss *Loss) bool

	// Journaled returns the records of the transaction in a journal of the local store. It returns none if the store
	// may lack a part of the journal, or if the record is only a segment.
	Journaled(journal *kv.Record) ([]kv.Record, error)
	// Cached reports whether a record belongs to a cache, which may evict it and forgets deletes early.
	Cached(record *kv.Record) bool
	// Expired reports whether a record has expired on all servers. It reports false while the time is unknown.
	Expired(record *kv.Record) bool
}

// Inspected is the state of a key in the ring. The version is zero if the key has no record.
type Inspected struct {
	kv.Record
	Err error
}

// Offer is a record that is to replace an older version of its key.
type Offer struct {
	kv.Record
	Replaces kv.Version
}

// Rewritten returns the version for a record that stores the contents of version v in another way, as a checkpoint does.
// Replicas need a newer version to accept the record. But with the current time, the old contents would outrank the later
// writes on a disk that is away. The result therefore keeps v's time, and a random step in the origin makes it unique.
func Rewritten(v kv.Version, random uint64) kv.Version {
	next := kv.Version{Time: max(v.Time, 1), Origin: v.Origin + 1 + random>>32}
	if next.Origin < v.Origin {
		next.Time++
	}
	return next
}

// SameWrite reports whether two versions stand for one write, because they differ only by calls of Rewritten. The
// origins of two servers are this close with a probability of 2^-23, and their times would have to be equal too.
func SameWrite(a, b kv.Version) bool {
	return a.Time == b.Time && max(a.Origin, b.Origin)-min(a.Origin, b.Origin) < 1<<40
}
