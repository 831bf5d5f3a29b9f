package door

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Reserved is the prefix of the keys that Chord uses internally. For example, the blocks of large values are stored
// under this prefix, and so are the keys of Redis databases 1 to 31.
const Reserved = keyspace.Reserved

// clearTimeout limits the deletion of clearAtOnce keys. It is also how long a flush may delay a shutdown.
const clearTimeout = 30 * time.Second

const clearAtOnce = 512

// errStopping ends a flush that would delay a shutdown for too long.
var errStopping = errlike.New(rpc.ErrClosed, "the server is shutting down")

// Clear deletes every key for which the match callback returns true. The callback may also be called for keys that are
// already deleted. Clear is not atomic, so keys that are written while it runs may survive.
//
// The time that Clear takes grows with the number of keys, so ctx need not have a deadline. Clear fails by itself if it
// makes no progress for 30 seconds.
//
// Calls to Clear run one at a time, in order. This protects a client that times out and retries. If the retry could
// finish before the first call, the first call could delete keys that the client writes after the retry.
func (k *Keys) Clear(ctx context.Context, match func(key []byte) bool) error {
	return k.ClearRanges(ctx, []ring.Arc{ring.FullArc()}, match)
}

// ClearRanges is like [Keys.Clear], but visits only the given key ranges.
func (k *Keys) ClearRanges(ctx context.Context, arcs []ring.Arc, match func(key []byte) bool) error {
	return k.ClearRangesAcked(ctx, arcs, match, func(int) {})
}

// ClearRangesAcked is like [Keys.ClearRanges], and calls acked with the [node.Result.Acks] of each deletion in turn.
func (k *Keys) ClearRangesAcked(ctx context.Context, arcs []ring.Arc, match func(key []byte) bool, acked func(replicas int)) error {
	ctx = forced.RequireQuorum(ctx) // a flush of a peer's copy would miss keys, and delete the others much later
	began := time.Now()
	if k.clearing != nil { // nil if k does not come from NewKeys
		select {
		case k.clearing <- struct{}{}:
			defer func() { <-k.clearing }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	var batch []node.Op
	collect := func(key []byte) bool {
		if !node.IsJournal(key) && match(key) {
			batch = append(batch, node.Op{Kind: node.OpDelete, Key: key})
			feed.Label(&batch[len(batch)-1], feed.Flushed)
		}
		return false // the scan need not read a key that is about to be deleted
	}
	remove := func(node.Cursor) error {
		if stopping(ctx) && time.Since(began) > clearTimeout {
			return errStopping
		}
		for some := range slices.Chunk(batch, clearAtOnce) {
			ctx, cancel := context.WithTimeout(ctx, clearTimeout)
			answers := k.DoAll(ctx, some)
			cancel()
			for _, a := range answers {
				if a.Err != nil {
					return a.Err
				}
				acked(a.Result.Acks)
			}
		}
		batch = nil
		return nil
	}
	opts := rpc.ScanOptions{Level: levelWithoutReads, Only: collect, Passed: remove}
	for _, arc := range arcs {
		err := k.Scan(ctx, arc, node.Cursor{}, opts, func(node.Record) error { return nil })
		if err != nil {
			return err
		}
	}
	return nil
}
