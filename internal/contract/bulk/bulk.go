package bulk

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	// MaxRecords and MaxBytes limit a batch. With default settings, such a batch fits in one message.
	MaxRecords = 16 << 10
	MaxBytes   = 3 << 20
	// MinBytes is the size from which a store ingests a batch. Smaller tables are not worth their disk syncs.
	MinBytes = 512 << 10
)

// Limit bounds a batch. Bytes is a sum of kv.Record.Size.
type Limit struct{ Records, Bytes int }

// Allows reports whether a batch of the given size is within the limit. A single record always is.
func (l Limit) Allows(records, bytes int) bool {
	return records == 1 || (records <= l.Records && bytes <= l.Bytes)
}

// Reader reads whole key ranges in batches.
type Reader interface {
	// ReadBatch returns the next records of a key range after a cursor, in ring order. An empty result marks the end of
	// the range. Like kv.Store.GetAt, it may return records that are not durable yet.
	ReadBatch(arc ring.Arc, from kv.Cursor, limit Limit) ([]kv.Record, error)
}

// ReadByKey implements Reader for a store in which reading a single key is cheap.
func ReadByKey(s kv.Store, arc ring.Arc, from kv.Cursor, limit Limit) (records []kv.Record, err error) {
	const pageSize = 128 // the rest of the last page is listed in vain
	for bytes := 0; len(records) < limit.Records; {
		want := min(pageSize, limit.Records-len(records))
		entries, err := s.List(arc, from, want)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			r, ok, err := s.GetAt(e.Place, e.Key)
			if err != nil {
				return nil, err
			}
			if !ok {
				continue
			}
			bytes += r.Size()
			if !limit.Allows(len(records)+1, bytes) {
				return records, nil
			}
			records = append(records, r)
		}
		if len(entries) < want {
			break
		}
		from = entries[want-1].Cursor()
	}
	return records, nil
}

type markKey struct{}

// Mark returns a context for a call of kv.Peers.Apply with a large batch. The transport then keeps the batch in one
// message, and does not queue clients' writes behind it.
func Mark(ctx context.Context) context.Context { return context.WithValue(ctx, markKey{}, true) }

// Marked reports whether a context comes from Mark.
func Marked(ctx context.Context) bool { return ctx.Value(markKey{}) != nil }
