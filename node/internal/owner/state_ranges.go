package owner

import (
	"encoding/binary"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Range is a key range that a virtual node of this server has won in an election. A Range is immutable. It does not
// prove that the node is still the owner, because the replicas may have promised a newer ballot since. Every quorum
// read and write therefore sends Ballot to the replicas.
type Range struct {
	Node       *Node
	Arc        ring.Arc
	Ballot     kv.Ballot
	Group      []kv.Member // the replica set, with this server first
	Refs       []ring.Ref  // the addresses of Group, in the same order
	Writes     *env.Latch  // counts the writes in flight, so that an election can wait for them
	Since      uint64      // the Version.Time at which this server became the owner; 0 for the start of the ring
	purgeLimit uint64      // Version.Time below which tombstones may be purged under this ballot; see mayPurge
	// Acquired is the server's uptime at the moment of Since. It is valid even if the wall clock was wrong then.
	Acquired time.Duration
	// FeedEpoch is the epoch of the latest election that may have changed records without a report to the change feed.
	FeedEpoch uint64
	// elected is the latest version time that the election has merged. See tombstones_early.go.
	elected     uint64
	lacksQuorum bool // no majority is up, so the range serves only consistency level one
}

// alike reports whether two ranges can be merged if they are adjacent. The order of their replicas does not matter,
// because repair ignores it too, and would leave a divided hash tag unavailable.
func (rng *Range) alike(other *Range) bool {
	return rng.Node == other.Node && rng.Ballot == other.Ballot && rng.lacksQuorum == other.lacksQuorum &&
		kv.SameMembers(rng.Group, other.Group, slices.Contains)
}

// Gave reports whether this server assigned version v during its current ownership of the range. If so, no other owner
// has written the key since v.
func (rng *Range) Gave(v kv.Version) bool {
	return v.Time > rng.Since && v.Origin == rng.Node.owner.replica.Clock.Origin
}

// Ranges is the set of ranges that a server's virtual nodes own. The ranges do not overlap, and are sorted by their end
// positions. Readers take no lock, because every change replaces the whole list.
type Ranges struct {
	list    atomic.Pointer[[]*Range]
	mu      sync.Mutex
	waiting []func() // callbacks for the next change
}

// All returns the ranges. The caller must not modify the slice.
func (s *Ranges) All() []*Range {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// At returns the range that contains a ring position, or nil if there is none.
func (s *Ranges) At(id ring.ID) *Range {
	list := s.All()
	if len(list) == 0 {
		return nil
	}
	prefix := binary.BigEndian.Uint64(id[:]) // nearly always decides, and needs no call
	i := sort.Search(len(list), func(i int) bool {
		other := binary.BigEndian.Uint64(list[i].Arc.Through[:])
		return other > prefix || other == prefix && !list[i].Arc.Through.Less(id)
	})
	if rng := list[i%len(list)]; rng.Arc.Contains(id) {
		return rng
	}
	return nil
}

// take adds ranges, which replace any existing ranges for the same keys. It omits the keys for which this server has
// promised a newer ballot since the election. That check runs under the lock, so a concurrent promise is either seen
// here or handled afterward by dropSuperseded.
func (s *Ranges) take(by *replica.Promises, added ...*Range) {
	defer s.wakeWaiters()
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.All()
	for _, rng := range added {
		for _, part := range rng.withoutSuperseded(*by.Table.Load()) {
			list = append(without(list, part.Arc), part)
		}
	}
	s.set(list)
}

// withoutSuperseded returns the parts of the range for which no newer ballot has been promised.
func (rng *Range) withoutSuperseded(promised []kv.Promise) []*Range {
	left := []*Range{rng}
	for i := range promised {
		promise := &promised[i]
		overlaps := rng.Arc.Contains(promise.Arc.Through) || promise.Arc.Contains(rng.Arc.Through)
		if overlaps && promise.Promised.Newer(rng.Ballot) {
			left = without(left, promise.Arc)
		}
	}
	return left
}

// drop removes the keys in arc from all ranges whose ballot is upTo or older.
func (s *Ranges) drop(arc ring.Arc, upTo kv.Ballot) {
	defer s.wakeWaiters()
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept, concerned []*Range
	for _, rng := range s.All() {
		if rng.Ballot.Newer(upTo) {
			kept = append(kept, rng)
		} else {
			concerned = append(concerned, rng)
		}
	}
	s.set(append(kept, without(concerned, arc)...))
}

// dropSuperseded removes the keys for which this server has promised a newer ballot, whether to another candidate or to
// itself. It returns the virtual node of each range that has lost keys.
func (s *Ranges) dropSuperseded(table []kv.Promise) (lost []*Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var kept []*Range
	for _, rng := range s.All() {
		left := rng.withoutSuperseded(table)
		if len(left) != 1 || left[0] != rng {
			lost = append(lost, rng.Node)
		}
		kept = append(kept, left...)
	}
	if len(lost) > 0 {
		s.set(kept)
	}
	return lost
}

// Await calls wake once, when the ranges or the state of an election next change.
func (s *Ranges) Await(wake func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiting = append(s.waiting, wake)
}

// wakeWaiters calls the functions that were passed to Await.
func (s *Ranges) wakeWaiters() {
	s.mu.Lock()
	waiting := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	replica.WakeAll(waiting)
}

// set replaces the list of ranges, and merges adjacent ranges that are alike. The caller must hold mu.
func (s *Ranges) set(list []*Range) {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b *Range) int { return a.Arc.Through.Compare(b.Arc.Through) })
	kept := make([]*Range, 0, len(list))
	for _, rng := range list {
		last := len(kept) - 1
		adjacent := last >= 0 && kept[last].Arc.Through == rng.Arc.After
		if adjacent && kept[last].alike(rng) && !rng.Arc.IsFull() {
			kept[last] = rng.mergedWith(kept[last])
			continue
		}
		kept = append(kept, rng)
	}
	if last := len(kept) - 1; last > 0 && kept[last].Arc.Through == kept[0].Arc.After && kept[last].alike(kept[0]) {
		kept = append([]*Range{kept[0].mergedWith(kept[last])}, kept[1:last]...) // The range wraps around zero.
	}
	s.list.Store(&kept)
}

// mergedWith returns the union of the range and the range just before it. The union has the later Since of the two.
func (rng *Range) mergedWith(before *Range) *Range {
	one := *rng
	one.Arc.After = before.Arc.After
	one.Since = max(before.Since, one.Since)
	one.FeedEpoch = max(before.FeedEpoch, one.FeedEpoch)
	one.Acquired = max(before.Acquired, one.Acquired)
	return &one
}

// without returns the parts of the ranges that lie outside arc.
func without(list []*Range, arc ring.Arc) (left []*Range) {
	for _, rng := range list {
		if len(rng.Arc.Overlap(arc)) == 0 {
			left = append(left, rng)
			continue
		}
		for _, rest := range remainder(rng.Arc, arc) {
			one := *rng
			one.Arc = rest
			left = append(left, &one)
		}
	}
	return left
}

// remainder returns the parts of the first key range that lie outside the second.
func remainder(of, arc ring.Arc) []ring.Arc { return arcset.Without([]ring.Arc{of}, arc) }

// Unowned returns the parts of arc that a virtual node does not own, or owns without a quorum.
func (s *Ranges) Unowned(n *Node, arc ring.Arc) []ring.Arc {
	parts := []ring.Arc{arc}
	for _, rng := range s.All() {
		if rng.Node == n && !rng.lacksQuorum {
			parts = arcset.Without(parts, rng.Arc)
		}
	}
	return parts
}

// within reports whether all ranges of a virtual node lie inside arc.
func (s *Ranges) within(n *Node, arc ring.Arc) bool {
	return !slices.ContainsFunc(s.All(), func(rng *Range) bool {
		return rng.Node == n && len(remainder(rng.Arc, arc)) > 0
	})
}

// of returns the ranges of a virtual node, clipped to arc. It omits ranges without a quorum.
func (s *Ranges) of(n *Node, arc ring.Arc) (owned []*Range) {
	for _, rng := range s.All() {
		for _, part := range rng.Arc.Overlap(arc) {
			if rng.Node == n && !rng.lacksQuorum {
				one := *rng
				one.Arc = part
				owned = append(owned, &one)
			}
		}
	}
	return owned
}
