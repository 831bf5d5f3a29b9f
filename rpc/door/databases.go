package door

import (
	"bytes"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/database"
)

const (
	// Databases is the number of ordinary databases, whose keys are spread over the ring.
	Databases = database.Ordinary
	// AllDatabases also counts the single-shard databases, whose numbers follow those of the ordinary ones.
	AllDatabases = database.All
)

// SingleShard reports whether all keys of a database share one implicit tag.
func SingleShard(db int) bool { return db >= Databases && db < AllDatabases }

// DatabasePrefix returns the prefix under which the keys of a Redis database are stored. Database 0 has no prefix, so
// its keys are the same keys that the ring's non-Redis clients see.
func DatabasePrefix(db int) string { return database.Prefix(db) }

// prefixes are those of all databases.
var prefixes = func() (list [AllDatabases][]byte) {
	for db := range list {
		list[db] = []byte(DatabasePrefix(db))
	}
	return list
}()

// DatabaseOf returns the Redis database that a stored key belongs to, or -1 if it belongs to none.
func DatabaseOf(key []byte) int {
	if !bytes.HasPrefix(key, []byte(Reserved)) {
		return 0
	}
	rest, ok := bytes.CutPrefix(key, []byte(database.Start))
	if !ok {
		return -1
	}
	db := 0
	for _, c := range bytes.TrimPrefix(rest, []byte("{db")) {
		if c < '0' || c > '9' || db >= AllDatabases {
			break
		}
		db = 10*db + int(c-'0')
	}
	if db == 0 || db >= AllDatabases || !bytes.HasPrefix(key, prefixes[db]) {
		return -1
	}
	return db
}

// DatabaseArc returns the key range that contains all keys of a database. For a single-shard database, that is the
// range of its tag, which also contains the pages of its collections. For other databases it is the whole ring.
func DatabaseArc(db int) ring.Arc {
	if !SingleShard(db) {
		return ring.FullArc()
	}
	arc, _ := ring.BySlot.TagArc(prefixes[db])
	return arc
}
