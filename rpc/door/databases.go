package door

import (
	"bytes"
	"strconv"

	"github.com/chordkv/chord/ring"
)

const (
	// Databases is the number of ordinary databases, whose keys are spread over the ring.
	Databases = 16
	// AllDatabases also counts the single-shard databases, whose numbers follow those of the ordinary ones.
	AllDatabases = 2 * Databases
)

// SingleShard reports whether all keys of a database share one implicit tag.
func SingleShard(db int) bool { return db >= Databases && db < AllDatabases }

// databaseStart is what the prefixes of all databases but 0 begin with.
const databaseStart = Reserved + "db\x00"

// shardTags holds the hash tag of each single-shard database. The tags are part of the data format.
//
// The suffixes are chosen so that the slots of the first 2, 4, 8 and 16 databases are evenly spaced. Slots that are
// close together would usually have the same owner.
var shardTags = [AllDatabases - Databases]string{
	"db16.151", "db17.587", "db18.349", "db19.172", "db20.384", "db21.304", "db22.78", "db23.206",
	"db24.471", "db25.21", "db26.125", "db27.748", "db28.850", "db29.326", "db30.132", "db31.309",
}

// DatabasePrefix returns the prefix under which the keys of a Redis database are stored. Database 0 has no prefix, so
// its keys are the same keys that the ring's non-Redis clients see.
func DatabasePrefix(db int) string {
	if db == 0 {
		return ""
	}
	if SingleShard(db) { // ring.Tag takes the first braces, so those in the client's key have no effect
		return databaseStart + "{" + shardTags[db-Databases] + "}"
	}
	return databaseStart + strconv.Itoa(db) + "\x00"
}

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
	rest, ok := bytes.CutPrefix(key, []byte(databaseStart))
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
