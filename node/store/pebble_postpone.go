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

const (
	// overloadPoll is how often a store that postpones splits asks whether the overload has ended.
	overloadPoll = time.Second
	// restRatio is how much longer than a postponed split the pause after it is, up to overloadPoll. At full speed,
	// those splits would take more CPU time than the clients, just when the postponed compactions are due too.
	restRatio = 4
	// fewLeaves is how many postponed splits need no pauses.
	fewLeaves = 8
)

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
	rest   time.Duration    // the pause before the next leaf
	stuck  bool             // no leaf has been split since the latest search for postponed splits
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
		s.next = time.After(s.rest)
	case t.postponing.Load():
		s.next = time.After(overloadPoll)
	}
	return s.next
}

// step splits one leaf, or checks whether the overload has ended. Splitting all leaves can take minutes, for which
// salvages and checkpoints must not wait.
func (s *splitBacklog) step(ctx context.Context, p *Pebble) error {
	s.next, s.rest = nil, 0
	if len(s.leaves) == 0 {
		s.addPostponed(&p.tree)
		return nil
	}
	at, began := s.leaves[0], time.Now()
	s.leaves = s.leaves[1:]
	leaf, _ := p.tree.root.Leaf(hashtree.Site{}, at.Prefix)
	canWait := p.tree.postponing.Load() && leaf.CanPostpone()
	err := p.splitCrowded(ctx, at.Prefix)
	s.stuck = s.stuck && leaf.IsLeaf()
	if canWait {
		s.rest = min(restRatio*time.Since(began), overloadPoll)
	}
	return err
}

// addPostponed finds all crowded leaves if the overload has ended. Writes request splits again only once few are left,
// because their requests get no pauses. Leaves with corrupt data cannot be split, and must not be read again forever.
func (s *splitBacklog) addPostponed(t *treeState) {
	if t.isOverloaded() {
		s.stuck = false
		return
	}
	s.leaves = t.root.CrowdedLeaves(hashtree.Site{}, nil)
	ends := len(s.leaves) <= fewLeaves || s.stuck
	s.stuck = !ends
	if ends {
		// A write changes its leaf before it reads this flag. It therefore either requests the split, or is seen below.
		t.postponing.Store(false)
		s.leaves = t.root.CrowdedLeaves(hashtree.Site{}, nil)
	}
}
