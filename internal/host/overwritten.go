package host

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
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
func (p *process) freeOverwritten(life context.Context) {
	for {
		select {
		case <-life.Done():
			return
		case v := <-p.forced.overwritten:
			if err := v.free(life, p.localClient); err != nil && life.Err() == nil {
				p.log.Warn().Err(err).Msg(`cannot delete all blocks of a chunked value that was overwritten offline; "chord gc-chunks" deletes the rest`)
			}
		}
	}
}

func (v overwrittenValue) free(ctx context.Context, local *localClient) error {
	old, err := chunk.ParseManifest(v.manifest)
	if err != nil {
		return err
	}
	c, err := local.client()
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
