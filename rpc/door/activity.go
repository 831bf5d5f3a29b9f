package door

import (
	"time"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
)

// NewActivity returns a tracker for the operations of all clients of one server.
func NewActivity() *activity.Tracker {
	var prefixBytes [keyspace.AllDatabases]int
	for db := range prefixBytes {
		prefixBytes[db] = len(keyspace.DatabasePrefix(db))
	}
	return activity.New(time.Now(), func(stored []byte) activity.Key {
		db := keyspace.DatabaseOf(stored)
		if db < 0 {
			return activity.Key{Database: db}
		}
		return activity.Key{Database: db, Name: stored[prefixBytes[db]:], SingleShard: keyspace.SingleShard(db)}
	})
}

// Name returns the name of the command.
func (c *Command) Name() string { return c.name }
