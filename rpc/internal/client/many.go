package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// maxInFlight limits the concurrent operations of a DoAll. It is high enough that each owner receives a few large
// messages.
const maxInFlight = 512

// Pair is a key and its value.
type Pair struct {
	Key, Value []byte
}

// GetMany reads keys and returns one answer per key, in order. For a missing key, Result.Found is false. For a key that
// could not be read, Err is set.
func (c *Client) GetMany(ctx context.Context, keys [][]byte, level node.Level) []node.Answer {
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		ops[i] = node.Op{Kind: node.OpGet, Key: key, Level: level}
	}
	return c.DoAll(ctx, ops)
}

// PutMany writes each pair as Put does. If a key appears more than once, its last value wins.
func (c *Client) PutMany(ctx context.Context, pairs []Pair, level node.Level) []node.Answer {
	ops := make([]node.Op, len(pairs))
	for i, p := range pairs {
		ops[i] = node.Op{Kind: node.OpPut, Key: p.Key, Value: p.Value, Level: level}
	}
	return c.DoAll(ctx, ops)
}

// DeleteMany deletes each key as Delete does.
func (c *Client) DeleteMany(ctx context.Context, keys [][]byte, level node.Level) []node.Answer {
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		ops[i] = node.Op{Kind: node.OpDelete, Key: key, Level: level}
	}
	return c.DoAll(ctx, ops)
}

// DoAll executes operations and returns one answer per operation, in the order of ops. It is equivalent to calling Do
// concurrently, and the operations are batched per owner. Operations on the same key run sequentially, in the order
// given. DoAll assigns a request ID to each write that has none.
//
// DoAll is not a transaction: each operation succeeds or fails independently. The Timeout of each operation starts when
// that operation starts, and not with DoAll.
func (c *Client) DoAll(ctx context.Context, ops []node.Op) []node.Answer {
	return DoAll(ctx, c.Do, ops)
}

// DoAll is like Client.DoAll, but executes each operation with do. Operations on unavailable keys are deferred until
// the end, so that they do not hold up the others.
func DoAll(ctx context.Context, do func(context.Context, node.Op) (node.Result, error), ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	ctx = context.WithValue(ctx, sizeKey{}, len(ops))
	postponed := doChains(context.WithValue(ctx, postponeKey{}, true), do, ops, ChainsOf(ops), answers)
	doChains(ctx, do, ops, postponed, answers)
	return answers
}

// minBulkValue is the size below which maxInFlight alone limits the bytes in flight well enough.
const minBulkValue = 1 << 10

// isBulkWrite reports whether an operation must wait for room in Client.writes. The postponed operations of DoAll do
// not, because they would hold that room while they wait for a quorum.
func (c *Client) isBulkWrite(ctx context.Context, op *node.Op) bool {
	return len(op.Value) >= minBulkValue && c.cfg.Here == nil && !op.Retry && ctx.Value(postponeKey{}) != nil
}

// doBulkWrite executes a write when the network has room for it. Its timeout starts only then.
func (c *Client) doBulkWrite(ctx context.Context, op node.Op) (node.Result, error) {
	start := time.Now()
	slot, err := c.writes.Acquire(ctx, len(op.Value))
	if err != nil {
		a := attempts{c: c, op: op, start: start}
		return node.Result{}, a.failed(fmt.Errorf("%w: %w", wire.ErrNotSent, cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", err, context.DeadlineExceeded))), true)
	}
	r, err := c.do(ctx, op)
	slot.Release(len(op.Value), err)
	return r, err
}

// doChains executes the chains concurrently, and the operations within a chain in order. A chain stops at an operation
// that is postponed. doChains returns the remainders of those chains.
func doChains(
	ctx context.Context, do func(context.Context, node.Op) (node.Result, error), ops []node.Op, chains [][]int, answers []node.Answer,
) (postponed [][]int) {
	waiting := make(chan []int)
	var tasks sync.WaitGroup
	var mu sync.Mutex // guards postponed
	for range min(maxInFlight, len(chains)) {
		tasks.Go(func() {
			for chain := range waiting {
				for at, i := range chain {
					op := ops[i]
					if op.Kind != node.OpGet && op.Request == (node.RequestID{}) {
						op.Request = NewRequestID()
					}
					r, err := do(ctx, op)
					answers[i] = node.Answer{Index: i, Result: r, Err: err}
					if failed := (*OpError)(nil); errors.As(err, &failed) && failed.postponed {
						mu.Lock()
						postponed = append(postponed, chain[at:])
						mu.Unlock()
						break
					}
				}
			}
		})
	}
	for _, chain := range chains {
		waiting <- chain
	}
	close(waiting)
	tasks.Wait()
	return postponed
}

// ChainsOf groups operations by key. Each chain holds the indexes of one key's operations, in order. The chains are
// ordered by the first appearance of their keys.
func ChainsOf(ops []node.Op) [][]int {
	chains := make([][]int, 0, len(ops))
	of := make(map[string]int, len(ops))
	for i := range ops {
		n, ok := of[string(ops[i].Key)]
		if !ok {
			n = len(chains)
			of[string(ops[i].Key)] = n
			chains = append(chains, nil)
		}
		chains[n] = append(chains[n], i)
	}
	return chains
}

var keySeed = maphash.MakeSeed()

// DistinctKeys is a quick check that no two operations have the same key. It does not allocate. It may report false for
// distinct keys, and always does for more than 64 operations.
func DistinctKeys(ops []node.Op) bool {
	var hashes [64]uint64
	if len(ops) > len(hashes) {
		return false
	}
	for i := range ops {
		hashes[i] = maphash.Bytes(keySeed, ops[i].Key)
		if slices.Contains(hashes[:i], hashes[i]) {
			return false
		}
	}
	return true
}
