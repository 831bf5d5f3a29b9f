package returning

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// maxOverwritten is the capacity of overwrittenValues. "chord gc-chunks" frees the blocks of the values that do not fit.
const maxOverwritten = 1024

// overwrittenValues is a queue of the chunked values that replayed offline writes have replaced. Their clients could not
// free the blocks, because the ring needed them until the replay.
type overwrittenValues chan overwrittenValue

type overwrittenValue struct{ key, manifest []byte }

// add implements setaside.Peer.Overwritten.
func (q overwrittenValues) add(key, manifest []byte) {
	if collection.Large(manifest) { // the page sweep frees its pages
		return
	}
	select {
	case q <- overwrittenValue{bytes.Clone(key), bytes.Clone(manifest)}:
	default:
	}
}

// freeOverwritten deletes the blocks of the queued values until life ends.
func (r *Replica) freeOverwritten(life context.Context, client func() (*rpc.Client, error)) {
	for {
		select {
		case <-life.Done():
			return
		case v := <-r.overwritten:
			if err := v.free(life, client); err != nil && life.Err() == nil {
				r.Log.Warn().Err(err).Msg(`cannot delete all blocks of a chunked value that was overwritten offline; "chord gc-chunks" deletes the rest`)
			}
		}
	}
}

func (v overwrittenValue) free(ctx context.Context, client func() (*rpc.Client, error)) error {
	old, err := chunk.ParseManifest(v.manifest)
	if err != nil {
		return err
	}
	c, err := client()
	if err != nil {
		return err
	}
	defer c.Close()
	// An import can bring a value back with the same blocks.
	now, err := c.Get(ctx, v.key, node.LevelQuorum)
	if err != nil {
		return err
	}
	if current, err := chunk.ParseManifest(now.Value); now.Manifest && err == nil && current.Upload == old.Upload {
		return nil
	}
	return chunk.Free(ctx, c, v.key, old)
}

// maxReplaced is the capacity of replacedCollections. The page sweep frees the collections that do not fit.
const maxReplaced = 256

// replacedCollections is a queue of the large collections that were deleted or overwritten while this peer owned them.
type replacedCollections chan replacedCollection

type replacedCollection struct {
	key, head []byte
	pages     collection.Ring
}

// add implements forced.Hooks.FreePages.
func (q replacedCollections) add(key, head []byte, pages func([]node.Op) []node.Answer) {
	select {
	case q <- replacedCollection{bytes.Clone(key), bytes.Clone(head), pages}:
	default:
	}
}

// free deletes the pages of the queued collections until life ends.
func (q replacedCollections) free(life context.Context) {
	for {
		select {
		case <-life.Done():
			return
		case c := <-q:
			_ = collection.Free(c.key, c.head, c.pages) // the page sweep finds what a failure leaves
		}
	}
}
