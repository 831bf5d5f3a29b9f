package resp

import (
	"bytes"
	"fmt"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat"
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
	case s.db == 0 && bytes.HasPrefix(key, []byte(door.Reserved)):
		return errReserved
	case s.door.format != nil && len(s.prefix())+len(key) > s.door.portableKey:
		return s.checkLongKey(key)
	}
	return nil
}

// checkLongKey refuses a key that is too long for the ring's data format. The owner's refusal would come too late for
// the other keys of an MSET.
func (s *session) checkLongKey(key []byte) error {
	limits, step := s.door.format.Limits(), s.door.format.Step()
	switch {
	case len(key) > limits.Format9.Key:
		return redis.Error(fmt.Sprintf("ERR the key has %d bytes, but the limit is %d", len(key), limits.Format9.Key))
	case step.Required() < dataformat.Current: // during a switch, the key may exist, and only its owner can tell
		if err := limits.CheckWrite(step, len(s.prefix())+len(key), 0); err != nil {
			return failureOf(err)
		}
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
