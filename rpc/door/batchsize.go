package door

import (
	"context"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

const (
	// maxAtOnce limits the operations in one batch. A command can have a million keys, and each may need a goroutine.
	maxAtOnce = 4096
	// maxExtraWrites keeps the replies to the writing programs of one batch within the reply size limit.
	maxExtraWrites = maxUnread/quota.Allowance - maxReads
)

func isWritingProgram(op *node.Op) bool { return op.Kind == node.OpProgram && retry.Writes(op) }

// part returns the length of the longest prefix of ops that fits in one batch and reads at most the given number of
// values. The reply to a program counts as a value, except for the given number of programs that write.
func part(ops []node.Op, reads, extraWrites int) int {
	for i := range ops[:min(maxAtOnce, len(ops))] {
		switch op := &ops[i]; {
		case extraWrites > 0 && isWritingProgram(op):
			extraWrites--
		case op.Kind == node.OpGet && !op.Bare, op.Kind == node.OpProgram:
			if reads == 0 {
				return i
			}
			reads--
		}
	}
	return min(maxAtOnce, len(ops))
}

// widen returns how many extra writing programs a batch may have, so that a pipeline on many keys needs few commits. The
// caller must subtract them from k.widened afterward.
//
// A program uses up to quota.Allowance at its owner without being charged, however short it is. A PFADD, for example,
// rewrites 12 KB. All clients therefore share a limit. It causes no waiting, because a narrow batch works too.
func (k *Keys) widen(ctx context.Context, ops []node.Op) int {
	wanted := 0
	for i := 0; i < len(ops) && wanted < maxExtraWrites; i++ {
		if isWritingProgram(&ops[i]) {
			wanted++
		}
	}
	limit := quota.From(ctx).PoolSize() / 4 / quota.Allowance
	excess := min(max(int(k.widened.Add(int64(wanted)))-limit, 0), wanted)
	k.widened.Add(-int64(excess))
	return wanted - excess
}
