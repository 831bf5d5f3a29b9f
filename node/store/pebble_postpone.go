package store

import (
	"context"
	"time"

	"github.com/chordkv/chord/node/store/internal/hashtree"
)

// Keys are spread evenly, so all leaves of the hash tree become crowded at about the same time, and their splits read
// the whole store. With large values, that takes a fifth of an overloaded server's throughput. Such a server therefore
// postpones the splits until the overload ends, or until a leaf reaches the limits of [hashtree.Block.CanPostpone].
// That helps only with an overload that ends, because a later split has more to read.

// overloadPoll is how often a store that postpones splits asks whether the overload has ended.
const overloadPoll = time.Second

// SetOverloaded implements contract.DiskStore.
func (p fullPebble) SetOverloaded(overloaded func() bool) { p.tree.overloaded.Store(&overloaded) }

// Overloaded implements contract.DiskStore.
func (p fullPebble) Overloaded() bool { return p.tree.isOverloaded() }

func (t *treeState) isOverloaded() bool {
	overloaded := t.overloaded.Load()
	return overloaded != nil && (*overloaded)()
}

// postpones reports whether the split of a crowded leaf must wait for the end of the overload.
func (t *treeState) postpones(leaf *hashtree.Block) bool {
	if !leaf.CanPostpone() || !t.isOverloaded() {
		return false
	}
	t.postponing.Store(true)
	return true
}

// splitBacklog is the state with which maintainTree catches up with the splits that were postponed or dropped.
type splitBacklog struct {
	leaves []hashtree.Site  // that were crowded at the latest search
	next   <-chan time.Time // nil if no step is scheduled
}

// addOverflowed finds all crowded leaves if a request for a recount was dropped. Only a write repeats such a request,
// and the leaf may never be written again.
func (s *splitBacklog) addOverflowed(t *treeState) {
	if dropped := t.overflowed.Swap(false); dropped {
		s.leaves = t.root.CrowdedLeaves(hashtree.Site{}, nil)
	}
}

// due returns a channel that signals the next step. It is nil if there is nothing to do.
func (s *splitBacklog) due(t *treeState) <-chan time.Time {
	switch {
	case s.next != nil:
	case len(s.leaves) > 0:
		s.next = time.After(0)
	case t.postponing.Load():
		s.next = time.After(overloadPoll)
	}
	return s.next
}

// step splits one leaf, or checks whether the overload has ended. Splitting all leaves can take minutes, for which
// salvages and checkpoints must not wait.
func (s *splitBacklog) step(ctx context.Context, p *Pebble) error {
	s.next = nil
	if len(s.leaves) > 0 {
		at := s.leaves[0]
		s.leaves = s.leaves[1:]
		return p.splitCrowded(ctx, at.Prefix)
	}
	if !p.tree.isOverloaded() {
		// A write changes its leaf before it reads this flag. It therefore either requests the split, or is seen below.
		p.tree.postponing.Store(false)
		s.leaves = p.tree.root.CrowdedLeaves(hashtree.Site{}, nil)
	}
	return nil
}
