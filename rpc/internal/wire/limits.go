package wire

import "github.com/chordkv/chord/node"

// Bounds of the messages that carry many calls, or the replies to them.
const (
	MaxBatchCalls  = 1000    // in one message
	MaxBatchBytes  = 1 << 20 // in one message, unless a single call or reply is larger
	MaxQueuedBytes = 8 << 20 // of calls or replies that wait to be sent; more wait for room
)

// MaxPage bounds the entries in one answer to List, so that it fits into a message whatever the length of the keys.
const MaxPage = 1024

// ItemOverhead is what a call or record takes in a message besides its key and value, generously.
const ItemOverhead = 64

// MessageLimit returns how long a message between processes of this configuration may be: a full batch and the values
// that change together on top, or as many of the longest keys as an answer lists, whichever is longer.
func MessageLimit(cfg node.Config) int {
	const slack = 256 << 10
	batch := MaxBatchBytes + node.MaxTxnBytes(cfg.MaxValueBytes) + cfg.MaxKeyBytes + cfg.BatchBytes
	keys := max(node.OutlineHashes, MaxPage) * (cfg.MaxKeyBytes + ItemOverhead)
	return max(batch, keys) + slack
}
