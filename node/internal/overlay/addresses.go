package overlay

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxKnown is how many addresses of other processes this process remembers. Healing needs only a few.
const maxKnown = 64

// withAddrs returns the list known with the addresses of refs added, except own. Addresses seen lately are its last
// ones, and the oldest is dropped when there are too many. If all of refs are among the last maxKnown/2 already, it
// returns known itself, else a copy.
func withAddrs(known []string, refs []ring.Ref, own string) []string {
	copied := false
	i := -1 // the index of r.Addr in known, or -1
	for _, r := range refs {
		if next := i + 1; next < len(known) && known[next] == r.Addr {
			i = next // in the order of last time, as most of a successor list is
		} else {
			i = lastIndex(known, r.Addr)
		}
		recent := i >= 0 && i >= len(known)-maxKnown/2
		if r.Addr == own || recent {
			continue
		}
		if !copied {
			known = append(make([]string, 0, min(len(known)+len(refs), maxKnown)), known...)
			copied = true
		}
		if i < 0 && len(known) == maxKnown {
			i = 0
		}
		if i >= 0 {
			known = slices.Delete(known, i, i+1)
			i--
		}
		known = append(known, r.Addr)
	}
	return known
}

// lastIndex is slices.Index from the end, where the addresses seen lately stand.
func lastIndex(addrs []string, addr string) int {
	for i, a := range slices.Backward(addrs) {
		if a == addr {
			return i
		}
	}
	return -1
}
