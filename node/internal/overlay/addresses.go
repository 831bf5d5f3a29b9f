package overlay

import (
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxKnown is the number of other servers' addresses that a server remembers. Healing needs only a few.
const maxKnown = 64

// keepFailed is the number of failed servers whose addresses are kept even after other servers have replaced them. Some
// of them may be running on the other side of a partition.
const keepFailed = 16

// withAddrs returns the list known with the addresses of refs moved or added to its end. It skips this server's own
// address. If the list is full, the oldest address is dropped.
//
// withAddrs never modifies its argument. To avoid a copy in the common case, it does not move an address that is
// already among the last maxKnown/2.
func withAddrs(known []string, refs []ring.Ref, own string) []string {
	copied := false
	i := -1 // the index of r.Addr in known, or -1
	for _, r := range refs {
		if next := i + 1; next < len(known) && known[next] == r.Addr {
			i = next // successor lists rarely change, so the order is usually the same as last time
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

// lastIndex is like slices.Index, but searches from the end, where the recently seen addresses are.
func lastIndex(addrs []string, addr string) int {
	for i, a := range slices.Backward(addrs) {
		if a == addr {
			return i
		}
	}
	return -1
}
