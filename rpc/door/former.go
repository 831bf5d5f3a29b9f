package door

import (
	"context"

	"github.com/chordkv/chord/node"
)

// Company is the former name of [Batcher].
type Company = Batcher

// DoTogether is the former name of [Batcher.DoBatch].
func (b *Batcher) DoTogether(ctx context.Context, ops []node.Op) []node.Answer {
	return b.DoBatch(ctx, ops)
}

// Together is the former name of [BatchRing]. Its method DoTogether is the former name of DoBatch. [Keys] works with a
// Ring that implements either of the two interfaces.
type Together interface {
	DoTogether(ctx context.Context, ops []node.Op) []node.Answer
}

// formerBatchRing adapts a Together to BatchRing.
type formerBatchRing struct{ Together }

func (f formerBatchRing) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	return f.DoTogether(ctx, ops)
}

// ChangeSeveral is the former name of [TxnChange].
type ChangeSeveral = TxnChange

// UpdateSeveral is the former name of [Keys.UpdateTxn].
func (k *Keys) UpdateSeveral(ctx context.Context, keys [][]byte, change TxnChange) (node.Result, error) {
	return k.UpdateTxn(ctx, keys, change)
}

// Together is the former name of [Keys.SupportsTxn].
func (k *Keys) Together(ctx context.Context, key []byte) bool { return k.SupportsTxn(ctx, key) }

// MaxStrange is the former name of [MaxUnauthenticated].
const MaxStrange = MaxUnauthenticated
