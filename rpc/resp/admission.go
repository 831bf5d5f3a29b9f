package resp

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/rpc/door"
)

const errOverloaded redis.Error = "UNAVAILABLE the server is overloaded; nothing was applied"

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
