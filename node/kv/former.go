package kv

// OpSeveral is the former name of OpTxn.
const OpSeveral = OpTxn

// Several is the former name of Txn.
func Several(parts []Op) (Op, error) { return Txn(parts) }

// MostTogether is the former name of MaxTxnBytes.
func MostTogether(maxValueBytes int) int { return MaxTxnBytes(maxValueBytes) }
