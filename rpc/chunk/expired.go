package chunk

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Orphans is a queue of large collections that have expired. A large collection stores its elements in pages under
// separate keys, which do not expire with it. [Orphans.Run] deletes those pages in the background.
type Orphans struct{ waits chan orphan }

// orphan is a key whose time is over, and the name of the pages that its value had.
type orphan struct {
	key   []byte
	pages collection.ID
}

// maxOrphans is the capacity of the queue.
const maxOrphans = 4096

// NewOrphans returns an Orphans with an empty queue.
func NewOrphans() *Orphans { return &Orphans{make(chan orphan, maxOrphans)} }

// Add queues the pages of an expired collection for deletion. The arguments are the collection's key and the ID that
// its pages share. Add does not block. If the queue is full, the pages remain stored until they are deleted, either by
// the servers' periodic cleanup or by the command "chord gc-chunks". See node.Events.Orphaned.
func (o *Orphans) Add(key []byte, pages uint64) {
	one := orphan{key: bytes.Clone(key)}
	binary.BigEndian.PutUint64(one.pages[:], pages)
	select {
	case o.waits <- one:
	default:
	}
}

// Run deletes queued pages until ctx ends. For each key, Run calls newClient to obtain a client, and closes the client
// afterward. The placement callback must return the rule by which the ring maps keys to positions. Run calls onError if
// some pages could not be deleted.
func (o *Orphans) Run(ctx context.Context, newClient func() (*rpc.Client, error), placement func() ring.Placement, onError func(error)) {
	for {
		select {
		case <-ctx.Done():
			return
		case one := <-o.waits:
			c, err := newClient()
			if err == nil {
				err = one.free(ctx, c, placement())
				_ = c.Close()
			}
			if err != nil && ctx.Err() == nil {
				onError(err)
			}
		}
	}
}

// free deletes the pages, which are in the key range of the key's hash tag. With SHA-256 placement there is no such
// range, so the pages are left to the servers' sweeps.
func (o *orphan) free(ctx context.Context, ringOf Scanner, rule ring.Placement) error {
	arc, ok := rule.TagArc(o.key)
	if !ok {
		return nil
	}
	c := caller{ring: ringOf, opts: Options{}.withDefaults()}
	now, err := c.get(ctx, o.key)
	if live, ok := collection.OfValue(now.Value); err != nil || ok && live == o.pages {
		return err
	}
	var pages [][]byte
	err = ringOf.Scan(ctx, arc, node.Cursor{}, rpc.ScanOptions{Bare: true, Only: Internal}, func(r node.Record) error {
		if id, ok := collection.OfPage(r.Key); ok && id == o.pages {
			pages = append(pages, slices.Clone(r.Key))
		}
		return nil
	})
	if err != nil || len(pages) == 0 {
		return err
	}
	// A replica that has missed a rename reports the old key.
	if renamed, err := collection.Renamed(pagesOf(ctx, ringOf), pages[0]); err != nil || renamed {
		return err
	}
	return c.remove(ctx, pages)
}
