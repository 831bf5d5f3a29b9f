package keyspace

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

// shardTags holds the hash tag of each single-shard database. The tags are part of the data format.
//
// The suffixes are chosen so that the slots of the first 2, 4, 8 and 16 databases are evenly spaced. Slots that are
// close together would usually have the same owner.
var shardTags = [AllDatabases - Databases]string{
	"db16.151", "db17.587", "db18.349", "db19.172", "db20.384", "db21.304", "db22.78", "db23.206",
	"db24.471", "db25.21", "db26.125", "db27.748", "db28.850", "db29.326", "db30.132", "db31.309",
}

var prefixes = func() (list [AllDatabases]string) {
	for db := 1; db < Databases; db++ {
		list[db] = DatabasesPrefix + strconv.Itoa(db) + "\x00"
	}
	for i, tag := range shardTags { // ring.Tag takes the first braces, so those in the client's key have no effect
		list[Databases+i] = DatabasesPrefix + "{" + tag + "}"
	}
	return list
}()

// SingleShard reports whether all keys of a database share one implicit tag.
func SingleShard(db int) bool { return db >= Databases && db < AllDatabases }

// DatabasePrefix returns the prefix under which the keys of a database are stored. It is empty for database 0.
func DatabasePrefix(db int) string {
	if db < 0 || db >= AllDatabases {
		return DatabasesPrefix + strconv.Itoa(db) + "\x00"
	}
	return prefixes[db]
}

// DatabaseOf returns the database that a stored key belongs to, or -1 if the key is not of the kind [User].
func DatabaseOf(key []byte) int {
	if !IsReserved(key) {
		return 0
	}
	rest, ok := bytes.CutPrefix(key, []byte(DatabasesPrefix))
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
	if db == 0 || db >= AllDatabases || !hasPrefix(key, prefixes[db]) {
		return -1
	}
	return db
}

// longestKey is kv.LongestKey, which applies to the whole of a stored key.
const longestKey = 64 << 10

// TooLong reports whether a stored key exceeds a size limit, toward which the prefix of its database does not count.
func TooLong(key []byte, limit int) bool { return len(key) > limit && Size(key) > limit }

// Size returns how many bytes of a stored key count toward the size limit.
func Size(key []byte) int {
	if db := DatabaseOf(key); db > 0 && len(key) <= longestKey {
		return len(key) - len(prefixes[db])
	}
	return len(key)
}
