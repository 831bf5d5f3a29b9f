package door

import (
	"bytes"
	"strconv"
)

// Databases is the number of databases that Redis clients can select.
const Databases = 16

// DatabasePrefix returns the prefix under which the keys of a Redis database are stored. Database 0 has no prefix, so
// its keys are the same keys that the ring's non-Redis clients see.
func DatabasePrefix(db int) string {
	if db == 0 {
		return ""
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
