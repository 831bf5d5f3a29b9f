package resp

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

const errOverloaded redis.Error = "UNAVAILABLE the server is overloaded; nothing was applied"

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

// admit decides whether the run takes a command. A transaction is admitted as a whole, by its EXEC.
func (s *session) admit(r *door.Run, cmd *command, args [][]byte, size int) load.Verdict {
	admission := r.Internal(contract.InModule{})
	if len(s.pipeline.steps) == 0 {
		admission.Settle()
	}
	var cost load.Cost
	switch {
	case !s.visitor.Known():
	case !s.tx.open:
		if cmd.ParseOp == nil && !cmd.brief { // its reply may be as large as the previous ones, but is not replicated
			size += 1 << s.replyBits / 4
		}
		cost = costOf(cmd, args, size)
	case cmd.Name == "exec" && s.tx.queue != nil:
		cost = s.tx.queue.cost
	}
	if cmd.Name == "exec" || cmd.countsAsWrite() && !s.tx.open {
		return admission.AdmitWrite(cost, s.silent != never)
	}
	return admission.Admit(cost, s.silent != never)
}

// refuseOverloaded returns the error for a command that has not been admitted.
func (s *session) refuseOverloaded(cmd *command) error {
	if cmd.countsAsWrite() || cmd.Name == "exec" {
		s.failures |= lastWriteFailed
	}
	if cmd.Name == "exec" {
		s.tx.end(s.door)
		return "EXECABORT Transaction discarded because of: " + errOverloaded
	}
	return errOverloaded
}
