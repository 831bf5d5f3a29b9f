package door

import (
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
)

const (
	// Databases is the number of ordinary databases, whose keys are spread over the ring.
	Databases = keyspace.Databases
	// AllDatabases also counts the single-shard databases, whose numbers follow those of the ordinary ones.
	AllDatabases = keyspace.AllDatabases
)

// SingleShard reports whether all keys of a database share one implicit tag.
func SingleShard(db int) bool { return keyspace.SingleShard(db) }

// DatabasePrefix returns the prefix under which the keys of a Redis database are stored. Database 0 has no prefix, so
// its keys are the same keys that the ring's non-Redis clients see.
func DatabasePrefix(db int) string { return keyspace.DatabasePrefix(db) }

// DatabaseOf returns the Redis database that a stored key belongs to, or -1 if it belongs to none.
func DatabaseOf(key []byte) int { return keyspace.DatabaseOf(key) }

// DatabaseArc returns the key range that contains all keys of a database. For a single-shard database, that is the
// range of its tag, which also contains the pages of its collections. For other databases it is the whole ring.
func DatabaseArc(db int) ring.Arc {
	if !SingleShard(db) {
		return ring.FullArc()
	}
	arc, _ := ring.BySlot.TagArc([]byte(DatabasePrefix(db)))
	return arc
}
