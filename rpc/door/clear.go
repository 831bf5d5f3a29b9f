package door

import (
	"context"
	"errors"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Reserved is the prefix of the keys that Chord uses internally. For example, the blocks of large values are stored
// under this prefix, and so are the keys of Redis databases 1 to 15.
const Reserved = "\x00chord."

const clearBatch = 512

// Clear deletes every key for which the match callback returns true. Clear is not atomic, so keys that are written
// while it runs may survive.
func (k *Keys) Clear(ctx context.Context, match func(key []byte) bool) error {
	var batch []node.Op
	remove := func() error {
		for _, a := range k.DoAll(ctx, batch) {
			if a.Err != nil && !errors.Is(a.Err, node.ErrCondition) {
				return a.Err
			}
		}
		batch = batch[:0]
		return nil
	}
	err := k.Scan(ctx, ring.Arc{}, node.Cursor{}, rpc.ScanOptions{Bare: true, Only: match}, func(r node.Record) error {
		batch = append(batch, node.Op{Kind: node.OpDelete, Key: r.Key, If: node.IfPresent})
		if len(batch) < clearBatch {
			return nil
		}
		return remove()
	})
	if err != nil {
		return err
	}
	return remove()
}
