package resp

import (
	"strings"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/lua"
)

// One unit of cost compiles compiledBytes of a script, or executes scriptSteps.
const (
	compiledBytes = 16
	scriptSteps   = 1024
)

// newScriptCost lets only a few calls of a script start until one has shown what it costs.
const newScriptCost = 3 * load.Listing

// costPerKey estimates the work of a command. It is 0 for one that never waits for admission.
func costPerKey(cmd *command) load.Cost {
	switch hasKeys := cmd.Keys.First > 0 || cmd.Flags&redis.MovableKeys != 0; {
	case cmd.mode&walksKeys != 0, cmd.Name == "flushdb", cmd.Name == "flushall":
		return load.Listing
	case cmd.Name == "publish", cmd.Name == "spublish":
		return 2 * load.Read
	case cmd.Name == "script|load", cmd.Name == "script|exists", cmd.Name == "script|flush":
		return load.Program
	case strings.HasPrefix(cmd.Name, "pubsub|") && cmd.Name != "pubsub|help": // it asks every server
		return 4 * load.Program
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

// isHousekeeping reports whether a command concerns the server, the connection or its subscriptions. Such a command is
// never refused, because later commands may depend on it. Its time is charged to the connection instead.
func isHousekeeping(cmd *command) bool {
	return cmd.cost == 0 && (cmd.Group == "server" || cmd.Group == "connection" || cmd.Group == "cluster" || cmd.Group == "pubsub")
}

// costOf estimates the work of a command that has the given size in bytes.
func (d *Door) costOf(cmd *command, args [][]byte, size int) load.Cost {
	switch {
	case cmd.cost == 0:
		return 0
	case cmd.oneStep:
		return cmd.cost + load.Bytes(size)
	case cmd.Name == "scan":
		_, _, count, _ := redis.ParseScan(args[2:]) // an invalid command lists nothing
		return cmd.cost + load.Cost(count)*load.Read
	case cmd.Name == "script|load":
		return cmd.cost + load.Cost(len(args[2])/compiledBytes)
	}
	return cmd.cost*load.Cost(max(keyCount(cmd, args), 1)) + load.Bytes(size) + d.scriptCost(cmd, args)
}

// scriptCost estimates the work of the script that a command runs, if there is one.
func (d *Door) scriptCost(cmd *command, args [][]byte) (cost load.Cost) {
	var script *lua.Program
	switch cmd.Name {
	case "eval", "eval_ro":
		if script = lua.BySource(d.scripts, args[1], false); script == nil {
			cost = load.Cost(len(args[1]) / compiledBytes)
		}
	case "evalsha", "evalsha_ro":
		script = lua.ByDigest(d.scripts, args[1])
	default:
		return 0
	}
	steps, known := lua.ExpectedSteps(script)
	if !known {
		return cost + newScriptCost
	}
	return load.Cost(steps / scriptSteps)
}
