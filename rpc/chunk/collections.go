package chunk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// This file is for programs that read and write collections as a whole, also those that the ring has in pages.

func pagesOf(ctx context.Context, ring Ring) collection.Ring {
	return func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, ring.Do, ops) }
}

// Whole completes what a get or a scan has found: a large collection gets the value that it would have if it were a
// small one, as it was at one moment. If it has changed since, the result is that of a get now. A hash, set or sorted
// set that others change faster than it can be read has each element as that was at some moment. Other results stay as
// they are.
func Whole(ctx context.Context, ring Ring, key []byte, r node.Result) (node.Result, error) {
	whole, err := wholeOf(pagesOf(ctx, ring), key, r)
	if err != nil {
		return r, fmt.Errorf("get %.64q: %w", key, err)
	}
	return whole, nil
}

// maxTries is how often a collection is read that has changed meanwhile, before it is read in pieces.
const maxTries = 5

var errKeepsChanging = errors.New("the collection keeps changing")

func wholeOf(ask collection.Ring, key []byte, r node.Result) (node.Result, error) {
	tries := 1
	whole, err := collection.Whole(func(ops []node.Op) []node.Answer {
		answers := ask(ops)
		if !bytes.Equal(ops[0].Key, key) {
			return answers
		}
		// What is at the ends of a list is in its head as long as it changes: so a queue can be read while it is in use.
		if r = answers[0].Result; r.Form != node.List && tries == maxTries {
			answers[0].Err = cmp.Or(answers[0].Err, errKeepsChanging)
		}
		tries++
		return answers
	}, key, r)
	if errors.Is(err, errKeepsChanging) {
		return inPieces(ask, key, r)
	}
	return whole, err
}

// inPieces reads a hash, set or sorted set some elements at a time, and as many as can be read between two changes.
func inPieces(ask collection.Ring, key []byte, first node.Result) (node.Result, error) {
	sizes := collection.SizesFor(math.MaxInt)
	all, _ := collection.Open(first.Form, key, nil, nil, sizes)
	id, _ := collection.OfValue(first.Value)
	cursor, count := uint64(0), 1024
	for r := first; ; {
		c, ok := collection.Open(first.Form, key, r.Value, ask, sizes)
		if now, large := collection.OfValue(r.Value); !r.Found || r.Form != first.Form || !large || now != id || !ok {
			return wholeOf(ask, key, r) // it is another one
		}
		items, next := c.Scan(cursor, count)
		switch err := c.Err(); {
		case err == nil:
			all.Put(items)
			if all.Size() > maxWhole {
				return r, collection.ErrTooMuch
			}
			if cursor = next; next == 0 && all.Len() > 0 {
				r.Value, err = all.Value()
				r.Size = len(r.Value)
				return r, err
			}
			count *= 2
		case errors.Is(err, collection.ErrStale):
			count = max(count/2, 1)
		default:
			return r, err
		}
		now := ask([]node.Op{{Kind: node.OpGet, Key: key}})[0]
		if now.Err != nil {
			return r, now.Err
		}
		r = now.Result
	}
}

// maxWhole is how many bytes of elements are in memory at most, as with collection.Whole.
const maxWhole = 256 << 20

// Spread makes a put of a whole collection one that the ring takes: if it is large, its pages are written before. Other
// operations stay as they are.
func Spread(ctx context.Context, ring Ring, op node.Op) (node.Op, error) {
	if op.Kind != node.OpPut || op.Form == node.Plain || collection.Large(op.Value) {
		return op, nil
	}
	hello, err := ring.Hello(ctx)
	if err != nil {
		return op, err
	}
	spread, err := collection.Spread(pagesOf(ctx, ring), op, hello.MaxValueBytes)
	if err != nil {
		return op, fmt.Errorf("put %.64q: %w", op.Key, err)
	}
	return spread, nil
}

// Changes is for a watch: it returns what to call with each change, so that tell gets whole collections. One may change
// again while it is read. Then tell gets what it has become, and not a second time when the watch comes to that.
func Changes(ctx context.Context, ring Ring, tell func(key []byte, r node.Result) error) func(key []byte, r node.Result) error {
	ahead := make(map[string]node.Version)
	return func(key []byte, r node.Result) error {
		if told, ok := ahead[string(key)]; ok && !r.Undone && !r.Version.Newer(told) {
			return nil
		}
		delete(ahead, string(key))
		whole, err := Whole(ctx, ring, key, r)
		if err != nil {
			return err
		}
		if whole.Undone = r.Undone; whole.Version != r.Version {
			ahead[string(key)] = whole.Version
		}
		return tell(key, whole)
	}
}
