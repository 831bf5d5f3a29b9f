package wire

import "github.com/chordkv/chord/node"

// Limits on batches of calls and replies.
const (
	MaxBatchCalls  = 1000    // calls or replies in one message
	MaxBatchBytes  = 1 << 20 // size of a message, unless a single call or reply is larger
	MaxQueuedBytes = 8 << 20 // size of the calls or replies that wait to be sent; further ones block
)

// MaxPage limits the entries in a List response, so that it fits in a message even with the longest keys.
const MaxPage = 1024

// ItemOverhead is a generous estimate of the encoded size of a call or record, excluding its key and value.
const ItemOverhead = 64

// BulkLimit replaces MaxBatchBytes for a batch of a bulk copy. Such a batch also uses the room that MessageLimit leaves
// for a transaction. The argument is the smaller Config.MaxValueBytes of the two servers.
func BulkLimit(maxValueBytes int) int {
	return ItemOverhead + MaxBatchBytes + node.MaxTxnBytes(min(maxValueBytes, MaxBatchBytes))
}

// MessageLimit returns the maximum size of a message between servers with this configuration. It allows for a full
// batch plus the largest transaction, and for a full listing of the longest keys.
func MessageLimit(cfg node.Config) int {
	const slack = 256 << 10
	batch := MaxBatchBytes + node.MaxTxnBytes(cfg.MaxValueBytes) + cfg.MaxKeyBytes + cfg.BatchBytes
	keys := max(node.OutlineHashes, MaxPage) * (cfg.MaxKeyBytes + ItemOverhead)
	return max(batch, keys) + slack
}
