package door

import (
	"context"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// KV executes operations on individual keys. A write that may or may not have taken effect returns node.ErrUnknown.
// Callers must not modify the slices in an Op or a Result afterward, because the store may share them.
type KV interface {
	Do(ctx context.Context, op node.Op) (node.Result, error)
	DoAll(ctx context.Context, ops []node.Op) []node.Answer // in order per key, concurrently across keys
}

// Ring is what a door needs from the ring: the operations of [KV], plus the scans and watches of an rpc.Client.
type Ring interface {
	KV
	chunk.Ring
	Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(r node.Record) error) error
	Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error
	WatchPrefix(ctx context.Context, prefix []byte, opts rpc.PrefixOptions, fn func(key []byte, r node.Result) error) error
}

var _ Ring = (*rpc.Client)(nil)
