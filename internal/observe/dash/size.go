package dash

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

const (
	// unknownSize is the API's size of a value that could not be measured.
	unknownSize = -1
	// measureBytes is roughly how much one request may read to measure values. A large collection does not store its
	// total size, and browsing keys must not make a server read gigabytes.
	measureBytes = 8 << 20
	// readOverhead is what each read counts for besides its value, so that reads without values are limited too.
	readOverhead = 64
)

var errReadLimit = errors.New("read limit reached")

// measurer finds the sizes of values for one request. It is a chunk.Ring that fails once it has read measureBytes.
type measurer struct {
	chunk.Ring
	read atomic.Int64
}

// Do implements chunk.Ring.
func (m *measurer) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if m.read.Load() >= measureBytes {
		return node.Result{}, errReadLimit
	}
	r, err := m.Ring.Do(ctx, op)
	m.read.Add(int64(len(r.Value)) + readOverhead)
	return r, err
}

// size returns the size of a key's whole value, as "chord keys -l" reports it, or unknownSize. r is the result of a get
// of the key, which may have been Bare. The record of a chunked value or a large collection is only an index.
// The size of a collection is an estimate if its pages are too large to read.
func (m *measurer) size(ctx context.Context, key []byte, r node.Result) int64 {
	if r.Form == node.Plain && !r.Manifest {
		return int64(r.Size)
	}
	var err error
	if len(r.Value) == 0 {
		r, err = m.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Level: node.LevelQuorum, Peek: true})
	}
	if err == nil && r.Form != node.Plain && collection.Large(r.Value) {
		do := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, m.Do, ops) }
		// Exact sizes get only half of the limit, so that the remaining keys can still be estimated.
		if n, err := collection.EstimateSize(do, key, r); err == nil && m.read.Load()+int64(n) > measureBytes/2 {
			return int64(n)
		}
	}
	if err == nil {
		r, err = chunk.Whole(ctx, m, key, r)
	}
	if err != nil || !r.Found {
		return unknownSize
	}
	if !r.Manifest {
		return int64(len(r.Value))
	}
	manifest, err := chunk.ParseManifest(r.Value)
	if err != nil {
		return unknownSize
	}
	return manifest.Size
}
