package setaside

import (
	"bytes"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// The tombstone of a block does not prove that its value was overwritten, because a client deletes blocks without knowing
// whether a manifest that is away needs them. Such a block therefore becomes a conflict. It is dropped again if this peer
// also replays the manifest's key, and sees that the manifest was overwritten.

// overwrittenFor is how long a peer remembers that. The blocks lie in other key ranges, which may be set aside later. But
// an import can bring the value back, so the knowledge must not last.
const overwrittenFor = 10 * time.Minute

// noteLostManifest handles a manifest that the ring has overwritten. A winner with the same manifest keeps the blocks.
func (p *pass) noteLostManifest(e *entry, winner *node.Record) error {
	if winner.Manifest {
		whole := p.inspect([][]byte{e.Key}, false)[0]
		if whole.Err != nil || bytes.Equal(whole.Value, e.Value) {
			return whole.Err
		}
	}
	p.noteOverwritten(e.Key, e.Value)
	return nil
}

func (p *pass) noteOverwritten(key, manifest []byte) {
	if blocks := keyspace.BlocksOf(ring.Hash(key), manifest); blocks != "" && !overwrittenBlocksKept.on() {
		p.overwritten[blocks] = p.server.Runtime.Now().Round(0) // the monotonic clock stops while a laptop sleeps
	}
}

// dropOverwrittenBlocks removes the blocks of overwritten values from the conflicts. Another version of the same manifest
// may be a conflict, and then keeps its blocks.
func (p *pass) dropOverwrittenBlocks() error {
	conflicts := &p.archive.conflicts
	if len(p.overwritten) == 0 {
		return nil
	}
	err := conflicts.scan(ring.FullArc(), func(entries []entry) error {
		for _, e := range entries {
			if e.Manifest {
				delete(p.overwritten, keyspace.BlocksOf(ring.Hash(e.Key), e.Value))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return conflicts.scan(ring.FullArc(), func(entries []entry) error {
		blocks := slices.DeleteFunc(entries, func(e entry) bool { return p.overwritten[keyspace.BlocksWith(e.Key)].IsZero() })
		p.Conflicts = max(0, p.Conflicts-len(blocks))
		return conflicts.drop(blocks...)
	})
}
