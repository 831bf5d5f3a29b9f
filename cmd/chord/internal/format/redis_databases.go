package format

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// StoredKey returns the key under which the ring stores a key of a Redis database.
func StoredKey(db int, key []byte) []byte {
	if db == 0 {
		return key
	}
	return append([]byte(keyspace.DatabasePrefix(db)), key...)
}

// SplitKey is the inverse of [StoredKey]. For an internal key, such as a block of a chunked value, db is -1.
func SplitKey(stored []byte) (db int, key []byte) {
	if db = keyspace.DatabaseOf(stored); db > 0 {
		return db, stored[len(keyspace.DatabasePrefix(db)):]
	}
	return db, stored
}

// redisStoredKey is StoredKey for a key that comes from a Redis server.
func redisStoredKey(db int, key []byte) ([]byte, error) {
	switch {
	case db >= keyspace.Databases:
		return key, fmt.Errorf("the key is in database %d, but only databases 0 to %d can be imported from Redis", db, keyspace.Databases-1)
	case db == 0 && keyspace.IsReserved(key):
		return key, errors.New(`keys that begin with "\x00chord." are reserved for internal use`)
	case len(key) == 0:
		return key, nil
	}
	return StoredKey(db, key), nil
}

// parseDatabase reads the number of a database.
func parseDatabase(text []byte) (int, error) {
	n, err := strconv.Atoi(string(text))
	if err != nil || n < 0 {
		return 0, fmt.Errorf("the database must be a non-negative number, but is %q", text)
	}
	return n, nil
}
