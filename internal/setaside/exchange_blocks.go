package setaside

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A peer adopts the manifest of a chunked value only after it has stored all blocks, so the previous value stays readable
// until then (mutant manifestUnbacked). It stores them in its offline store even if its replica has them, because the ring
// may free those. The blocks are marked as borrowed, and share the fate of their manifest instead of being replayed by
// themselves. Otherwise each peer would put back the blocks of values that the ring has long replaced.

var errBlockMissing = errors.New("a block of a chunked value is missing")

// blocksAtOnce bounds the memory for blocks.
const blocksAtOnce = 16

// eachBlock passes the keys of a manifest's blocks to visit, which must leave an index block in the offline store. It does
// nothing for any other record.
func (o *Offline) eachBlock(r *node.Record, visit func(keys [][]byte) error) error {
	if !r.Manifest || r.Tombstone {
		return nil
	}
	_, indexes := keyspace.IndexBlocks(ring.Hash(r.Key), r.Value)
	for _, key := range indexes {
		if err := visit([][]byte{key}); err != nil {
			return err
		}
		for keys := range slices.Chunk(keyspace.BlocksIn(key, o.block(key).Value), blocksAtOnce) {
			if err := visit(keys); err != nil {
				return err
			}
		}
	}
	return nil
}

// block returns a block in the offline store, or the zero Record.
func (o *Offline) block(key []byte) node.Record {
	return o.waiting(o.replayer.server.Placement().Of(key), key)
}

// copyBlocks fetches the blocks that the offline store lacks. They stay if it fails, so that the next attempt continues.
func (b *borrowing) copyBlocks(manifest *node.Record) error {
	stored := func(key []byte) bool { return !b.block(key).Version.IsZero() }
	return b.eachBlock(manifest, func(keys [][]byte) error {
		keys = slices.DeleteFunc(keys, stored)
		err := b.fetch(keys, func(records []node.Record) error {
			var blocks []entry
			for _, r := range records {
				if r.Request = borrowed; r.Exists() && !manifestUnbacked.on() {
					blocks = append(blocks, entry{Record: r})
				}
			}
			return b.writes.put(blocks...)
		})
		if err == nil && len(slices.DeleteFunc(keys, stored)) > 0 && !manifestUnbacked.on() {
			return errBlockMissing
		}
		return err
	})
}

// eachBorrowedBlock passes the borrowed blocks of a manifest to visit.
func (o *Offline) eachBorrowedBlock(manifest *node.Record, visit func([]entry) error) error {
	if !o.hasBorrowedBlocks(manifest) {
		return nil
	}
	return o.eachBlock(manifest, func(keys [][]byte) error {
		var blocks []entry
		for _, key := range keys {
			if block := o.block(key); isBorrowed(&block) {
				blocks = append(blocks, entry{Record: block})
			}
		}
		return visit(blocks)
	})
}

func (o *Offline) hasBorrowedBlocks(r *node.Record) bool {
	if !r.Manifest {
		return false
	}
	_, indexes := keyspace.IndexBlocks(ring.Hash(r.Key), r.Value)
	return len(indexes) > 0 && o.block(indexes[0]).Request == borrowed
}

// keep stores a waiting write as a conflict.
func (o *Offline) keep(loser *node.Record) error {
	if err := o.keepBlocks(loser); err != nil {
		return err
	}
	return o.replayer.archive.conflicts.put(entry{Record: *loser})
}

// keepBlocks stores the borrowed blocks of a loser as conflicts, because the ring may never get them.
func (o *Offline) keepBlocks(loser *node.Record) error {
	return o.eachBorrowedBlock(loser, func(blocks []entry) error {
		for i := range blocks {
			blocks[i].Request = node.RequestID{}
		}
		return o.replayer.archive.conflicts.put(blocks...)
	})
}

// supplyBlocks gives the ring the borrowed blocks of a manifest, after the upload record without which "chord gc-chunks"
// would delete them.
func (p *pass) supplyBlocks(manifest *node.Record) error {
	if p.offline == nil || !p.offline.hasBorrowedBlocks(manifest) {
		return nil
	}
	upload := node.Op{Kind: node.OpPut, Key: keyspace.UploadOf(ring.Hash(manifest.Key)), If: node.IfAbsent}
	upload.Value = keyspace.SealedUpload(manifest.Key, manifest.Value)
	if err := p.do([]node.Op{upload})[0].Err; err != nil && !errors.Is(err, node.ErrCondition) {
		return err
	}
	return p.offline.eachBorrowedBlock(manifest, func(blocks []entry) error { return errors.Join(p.storeBlocks(blocks)...) })
}

// lacksBlocks reports whether the peer's copy lacks a borrowed block of a manifest, and will get it.
func (o *Offline) lacksBlocks(manifest *node.Record) bool {
	return o.eachBorrowedBlock(manifest, func(blocks []entry) error {
		for _, block := range blocks {
			if copied, err := o.copied(block.Place, block.Key); !errors.Is(err, forced.ErrNoCopy) && (copied.Version.IsZero() || copied.Tombstone) {
				return errBlockMissing
			}
		}
		return nil
	}) != nil
}

// dropBorrowedBlocks drops the borrowed blocks that no manifest in the offline store needs, unless an exchange may be about
// to add one.
func (o *Offline) dropBorrowedBlocks() error {
	if acquired := o.blocksBusy.CompareAndSwap(false, true); !acquired {
		return nil
	}
	defer o.blocksBusy.Store(false)
	needed := make(map[string]bool)
	err := o.writes.scan(ring.FullArc(), func(entries []entry) error {
		for _, e := range entries {
			if e.Manifest {
				needed[keyspace.BlocksOf(ring.Hash(e.Key), e.Value)] = true
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return o.writes.scan(ring.FullArc(), func(entries []entry) error {
		return o.writes.drop(slices.DeleteFunc(entries, func(e entry) bool {
			blocks := keyspace.BlocksWith(e.Key)
			return blocks == "" || !isBorrowed(&e.Record) || needed[blocks]
		})...)
	})
}
