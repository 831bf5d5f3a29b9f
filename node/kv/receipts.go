package kv

import "github.com/chordkv/chord/internal/dataformat/keyspace"

// Receipts holds the replies to programs that were committed with a record and may still be retried. It is stored and
// replicated as part of the record, and later writes of the key inherit it, as they inherit the History. Stores and
// transports treat it as opaque bytes. It is empty unless the record has a History.
type Receipts string

// MaxReceiptsBytes limits the size of a record's Receipts.
const MaxReceiptsBytes = 256 << 10

// ReplyPrefix begins the keys in which an owner stores replies that are too large for Receipts.
const ReplyPrefix = keyspace.ReplyPrefix
