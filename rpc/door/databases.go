package door

import (
	"bytes"
	"strconv"
)

const (
	// Databases is the number of ordinary databases, whose keys are spread over the ring.
	Databases = 16
	// AllDatabases also counts the single-shard databases, whose numbers follow those of the ordinary ones.
	AllDatabases = 2 * Databases
)

// SingleShard reports whether all keys of a database share one implicit tag.
func SingleShard(db int) bool { return db >= Databases && db < AllDatabases }

// DatabasePrefix returns the prefix under which the keys of a Redis database are stored. Database 0 has no prefix, so
// its keys are the same keys that the ring's non-Redis clients see.
func DatabasePrefix(db int) string {
	if db == 0 {
		return ""
	}
	if SingleShard(db) { // ring.Tag takes the first braces, so those in the client's key have no effect
		return Reserved + "db\x00{db" + strconv.Itoa(db) + "}"
	}
	return Reserved + "db\x00" + strconv.Itoa(db) + "\x00"
}

// prefixes are those of all databases.
var prefixes = func() (list [Databases][]byte) {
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
	for db := 1; db < Databases; db++ {
		if bytes.HasPrefix(key, prefixes[db]) {
			return db
		}
	}
	return -1
}
