package follow

import (
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/ring"
)

// lease says that the changes of a key range arrive through one reader. Nobody waits for a lease to end, so it delays
// neither writes nor elections. It only limits how long a Follower can miss changes without knowing it.
type lease struct {
	feed.Range
	source *source
	reader uint64
	ends   time.Time

	// These fields are values of Follower.syncs.
	synced uint64 // when the latest confirmation was requested
	wanted uint64 // of the latest call of Sync that has waited for the lease
}

// leases do not overlap, and are sorted by the ends of their key ranges.
type leases []lease

func (ls leases) search(place ring.ID) int {
	i, _ := slices.BinarySearchFunc(ls, place, func(l lease, place ring.ID) int { return l.Arc.Through.Compare(place) })
	return i
}

// at returns the lease that contains a ring position, or nil.
func (ls leases) at(place ring.ID) *lease {
	if len(ls) == 0 {
		return nil
	}
	if l := &ls[ls.search(place)%len(ls)]; l.Arc.Contains(place) {
		return l
	}
	return nil
}

// put extends a lease, or else adds it. It returns the key ranges of the leases that it replaces.
func (ls *leases) put(next lease) (ended []ring.Arc) {
	if l := ls.at(next.Arc.Through); l != nil && l.Range == next.Range && l.reader == next.reader {
		l.ends, l.synced = next.ends, next.synced
		return nil
	}
	ended = ls.remove(func(l lease) bool { return len(l.Arc.Overlap(next.Arc)) > 0 })
	*ls = slices.Insert(*ls, ls.search(next.Arc.Through), next)
	return ended
}

// remove drops the leases that match, and returns their key ranges.
func (ls *leases) remove(match func(lease) bool) (ended []ring.Arc) {
	for _, l := range *ls {
		if match(l) {
			ended = append(ended, l.Arc)
		}
	}
	*ls = slices.DeleteFunc(*ls, match)
	return ended
}

// cover reports whether every position of a key range has a lease.
func (ls leases) cover(arc ring.Arc) bool {
	for range len(ls) + 1 { // the range may begin and end in the same lease
		l := ls.at(arc.After.Next())
		if l == nil {
			return false
		}
		if (ring.Arc{After: arc.After, Through: l.Arc.Through}).Contains(arc.Through) {
			return true
		}
		arc.After = l.Arc.Through
	}
	return false
}
