package sharding

import (
	"context"
	"time"

	"github.com/chordkv/chord/node"
)

// Store is the ring that holds a service's keys. Its errors are those of package chord.
type Store interface {
	// Do executes an operation, and returns the value and the version that it has read or written.
	Do(ctx context.Context, op node.Op) (value []byte, version node.Version, err error)
	Txn(ctx context.Context, ops ...node.Op) error
	// Watch calls changed when the key may have changed, until ctx ends or the watch fails.
	Watch(ctx context.Context, key string, changed func())
}

func get(key string) node.Op { return node.Op{Kind: node.OpGet, Key: []byte(key)} }

// put may use the reserve of a full store, because the program that needs a service may be the one that has to delete
// data.
func put(key string, value []byte) node.Op {
	return node.Op{Kind: node.OpPut, Key: []byte(key), Value: value, Shrinks: true}
}

func del(key string) node.Op { return node.Op{Kind: node.OpDelete, Key: []byte(key)} }

func expiring(op node.Op, ttl time.Duration) node.Op {
	op.TTL = ttl
	return op
}

// ifVersion makes an operation conditional on the key's version, which is zero if the key must not exist.
func ifVersion(op node.Op, v node.Version) node.Op {
	if op.If, op.Version = node.IfVersion, v; v.IsZero() {
		op.If = node.IfAbsent
	}
	return op
}
