package door

import (
	"context"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// KV executes operations on individual keys. If a write may or may not have taken effect, its error is node.ErrUnknown.
//
// The store may keep references to the slices in an Op or a Result, so callers must not modify those slices after the
// call.
type KV interface {
	// Do executes one operation.
	Do(ctx context.Context, op node.Op) (node.Result, error)
	// DoAll executes several operations and returns one answer per operation. Operations on different keys run
	// concurrently. Operations on the same key run in order.
	DoAll(ctx context.Context, ops []node.Op) []node.Answer
}

// Ring is the interface through which a protocol frontend accesses the ring. It has the operations of [KV], plus the
// scans and watches of an rpc.Client.
type Ring interface {
	KV
	chunk.Ring
	Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(r node.Record) error) error
	Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error
	WatchPrefix(ctx context.Context, prefix []byte, opts rpc.PrefixOptions, fn func(key []byte, r node.Result) error) error
}

var _ Ring = (*rpc.Client)(nil)
