package resp

import (
	"bytes"
	"fmt"

	"github.com/chordkv/chord/internal/census"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

const databases = door.AllDatabases

// prefixes holds the key prefix of each database.
var prefixes = func() (list [databases]string) {
	for db := range list {
		list[db] = door.DatabasePrefix(db)
	}
	return list
}()

// prefix returns the key prefix of the selected database.
func (s *session) prefix() string { return prefixes[s.db] }

// checkKey refuses keys that the selected database cannot have.
func (s *session) checkKey(key []byte) error {
	switch {
	case len(key) == 0:
		return errEmptyKey
	case s.door.maxKey > 0 && len(key) > s.door.maxKey: // the owner's refusal would come too late for the other keys of an MSET
		return redis.Error(fmt.Sprintf("ERR the key has %d bytes, but the limit is %d", len(key), s.door.maxKey))
	case s.db == 0 && bytes.HasPrefix(key, []byte(door.Reserved)):
		return errReserved
	}
	return nil
}

// covered returns the databases that the client's port covers.
func (s *session) covered() (set census.Set) {
	for db := range databases {
		if s.covers(db) {
			set |= census.Database(db)
		}
	}
	return set
}
