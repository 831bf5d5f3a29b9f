package resp

import (
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
)

// costPerKey estimates the work of a command. It is 0 for one that never waits for admission. KEYS and the flushes run
// for too long to hold room, so listings have a limit of their own.
func costPerKey(cmd *command) load.Cost {
	switch hasKeys := cmd.Keys.First > 0 || cmd.Flags&redis.MovableKeys != 0; {
	case cmd.Name == "scan", cmd.Name == "randomkey", cmd.Name == "dbsize":
		return load.Listing
	case !hasKeys, cmd.Group == "pubsub":
		return 0
	case cmd.Flags&redis.ReadOnly != 0 && (cmd.Group == "string" || cmd.Flags&redis.MetadataOnly != 0):
		return load.Read
	case cmd.Flags&redis.ReadOnly != 0 && cmd.Flags&redis.Fast != 0:
		return 2 * load.Read
	case cmd.ParseOp != nil:
		return load.Write
	}
	return load.Program
}

// isHousekeeping reports whether a command concerns the server or the connection, rather than a key or a channel. Such a
// command is never refused, because later commands may depend on it. Its time is charged to the connection instead.
func isHousekeeping(cmd *command) bool {
	return cmd.cost == 0 && (cmd.Group == "server" || cmd.Group == "connection" || cmd.Group == "cluster")
}

// costOf estimates the work of a command that has the given size in bytes.
func costOf(cmd *command, args [][]byte, size int) load.Cost {
	switch {
	case cmd.cost == 0:
		return 0
	case cmd.oneStep:
		return cmd.cost + load.Bytes(size)
	}
	return cmd.cost*load.Cost(max(keyCount(cmd, args), 1)) + load.Bytes(size)
}
