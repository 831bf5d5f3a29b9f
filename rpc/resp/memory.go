package resp

import (
	"context"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// newReply returns an empty reply that uses the session's protocol and is charged to the session.
func (s *session) newReply() redis.Reply { return redis.Reply{RESP3: s.RESP3, Memory: s.Memory} }

// releaseMemory gives back what earlier attempts of a blocking command have reserved, before the command waits.
func (s *session) releaseMemory() {
	if s.Memory != nil {
		s.Memory.Account().Settle(0)
	}
}

// bulks is like Reply.Bulks, but waits for memory.
func (s *session) bulks(ctx context.Context, list [][]byte) {
	from := len(s.Out)
	for s.Bulks(list); quota.Await(ctx, s.Err()); s.Bulks(list) {
		s.Truncate(from)
	}
}

// tryReserve waits for room for n more bytes of replies. A buffer that grows step by step needs more than twice the
// memory of one that is allocated at once. If the memory is refused, each reply must still ask for its own.
func (s *session) tryReserve(ctx context.Context, n int) {
	for again := true; again && !s.Reserve(n); {
		again = quota.Await(ctx, s.Err())
		s.Truncate(len(s.Out))
	}
}

// stringBytes returns the size of the replies of the GET and MGET steps that are in no group.
func (p *pipeline) stringBytes(answers []node.Answer) (size int) {
	for i := range p.steps {
		if st := &p.steps[i]; st.group == nil && (st.cmd.Name == "get" || st.cmd.Name == "mget") {
			size += len(answers[i].Result.Value) + len("$9999999\r\n\r\n")
		}
	}
	return size
}

// keyCount returns an upper bound on the number of keys in a command. It counts a script as one key.
func keyCount(cmd *command, args [][]byte) int {
	if cmd.Keys.Last >= 0 && (cmd.Flags&redis.MovableKeys == 0 || cmd.plan != nil) {
		return 1
	}
	return len(args) / max(cmd.Keys.Step, 1)
}

// wholeKeysPerStep is how many keys of a command that runs as one step need as much memory as a step of their own.
const wholeKeysPerStep = 8

// keyCharge returns for how many keys a command is charged. In a single-shard database, a write of several keys, such
// as DEL, is one step; see addAtomic.
func keyCharge(cmd *command, args [][]byte, singleShard bool) int {
	n := keyCount(cmd, args)
	if n <= wholeKeysPerStep || !singleShard || cmd.ParseKey == nil || cmd.Flags&redis.Write == 0 {
		return n
	}
	if !severalKeys(cmd.KeysIn(args)) {
		return n
	}
	return n / wholeKeysPerStep
}

// admitKeys waits for the memory that the operations on n keys need.
func admitKeys(ctx context.Context, n int) error {
	if err := door.AdmitKeys(ctx, n); err != nil {
		return failureOf(err)
	}
	return nil
}
