package datadir

import (
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// A restore takes a single-shard database from one backup, because a transaction may have changed any of its keys.
func TestSingleShardKeysAreLinked(t *testing.T) {
	for db := range door.AllDatabases {
		if got := linked(&node.Record{Key: []byte(door.DatabasePrefix(db) + "k")}); got != door.SingleShard(db) {
			t.Errorf("database %d: linked = %v", db, got)
		}
	}
}
