package store

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/store/internal/hashtree"
)

// Keys are spread evenly, so all leaves of the hash tree become crowded at about the same time, and their splits read
// the whole store. With large values, that takes a fifth of an overloaded server's throughput. Such a server therefore
// postpones the splits until the overload ends, or until the leaves are four times as large.

// overloadPoll is how often a store that postpones splits asks whether the overload has ended.
const overloadPoll = time.Second

// SetOverloaded implements contract.DiskStore.
func (p fullPebble) SetOverloaded(overloaded func() bool) { p.tree.overloaded.Store(&overloaded) }

func (t *treeState) isOverloaded() bool {
	overloaded := t.overloaded.Load()
	return overloaded != nil && (*overloaded)()
}

// postpones reports whether the split of a crowded leaf must wait for resumeSplits.
func (t *treeState) postpones(leaf *hashtree.Block) bool {
	if !leaf.CanPostpone() || !t.isOverloaded() {
		return false
	}
	t.postponing.Store(true)
	return true
}

// resumeSplits splits all crowded leaves, unless the server is still overloaded.
func (p *Pebble) resumeSplits(ctx context.Context) error {
	if p.tree.isOverloaded() {
		return nil
	}
	// A write changes its leaf before it reads this flag. It therefore either requests the split, or is seen below.
	p.tree.postponing.Store(false)
	p.tree.overflowed.Store(true)
	return p.splitOverflowed(ctx)
}
