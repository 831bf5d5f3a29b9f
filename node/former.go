package node

import "context"

// Way is the former name of Joiner.
type Way = Joiner

// OpSeveral is the former name of OpTxn.
const OpSeveral = OpTxn

// Several is the former name of Txn.
func Several(parts []Op) (Op, error) { return Txn(parts) }

// MostTogether is the former name of MaxTxnBytes.
func MostTogether(maxValueBytes int) int { return MaxTxnBytes(maxValueBytes) }

// DoTogether is the former name of DoBatch.
func (p *Process) DoTogether(ctx context.Context, ops []Op) []Answer { return p.DoBatch(ctx, ops) }
