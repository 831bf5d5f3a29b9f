package door

import (
	"context"
	"errors"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// levelWithoutReads is the level of a scan that reads no key. Its listings still come from a quorum, but the
// replicas are spared the work of proving which versions are current.
const levelWithoutReads = node.LevelOne

// errListed ends the scan of List.
var errListed = errors.New("enough keys have been listed")

// List passes the keys of a key range to visit, in ring order, until visit returns false. These are all keys whose
// write was acknowledged, but they can include internal keys, and keys that have expired or been deleted.
//
// Unlike Scan, List reads no key, so it does not wait for a transaction on the keys. It does not check permissions.
func (k *Keys) List(ctx context.Context, arc ring.Arc, visit func(key []byte) bool) error {
	more := true
	opts := rpc.ScanOptions{
		Level: levelWithoutReads,
		Only: func(key []byte) bool {
			more = more && visit(key)
			return false
		},
		Passed: func(node.Cursor) error {
			if !more {
				return errListed
			}
			return nil
		},
	}
	err := k.Ring.Scan(ctx, arc, node.Cursor{}, opts, func(node.Record) error { return nil })
	if errors.Is(err, errListed) {
		return nil
	}
	return err
}
