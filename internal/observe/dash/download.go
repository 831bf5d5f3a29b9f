package dash

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

const (
	// defaultDownloadBytes is the default of Options.DownloadBytes.
	defaultDownloadBytes = 32 << 20
	// downloadTimeout is how long a client may take to receive a large collection.
	downloadTimeout = 5 * time.Minute
	// itemBytes is the memory that a decoded item needs in addition to its bytes.
	itemBytes = 72
)

// loadCollection is like [chunk.Whole], but fails if the collection needs more than limit bytes of memory.
func loadCollection(ctx context.Context, ring chunk.Ring, key []byte, head node.Result, limit int) (node.Result, error) {
	pages := &limitedPages{Ring: ring}
	pages.left.Store(int64(limit))
	whole, err := chunk.Whole(ctx, pages, key, head)
	if err != nil && pages.left.Load() < 0 {
		err = invalid(`the collection is too large for this server to load into memory; use "chord export" instead`)
	}
	return whole, err
}

// limitedPages is a chunk.Ring that fails once the pages that it has read need too much memory.
type limitedPages struct {
	chunk.Ring
	left atomic.Int64 // bytes
}

// Do implements chunk.Ring.
func (l *limitedPages) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if l.left.Load() < 0 {
		return node.Result{}, errReadLimit
	}
	r, err := l.Ring.Do(ctx, op)
	need := 2*len(r.Value) + itemBytes*collection.ItemsIn(r.Value) // the page, and its copy in the result
	if l.left.Add(-int64(need)) < 0 {
		return node.Result{}, errReadLimit
	}
	return r, err
}
