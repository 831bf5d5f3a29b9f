package resp

import (
	"bytes"

	"github.com/chordkv/chord/internal/census"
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
