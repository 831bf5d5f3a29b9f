package e2e

import (
	"fmt"
	"testing"
)

// Servers that choose their IDs found a ring together with servers of a release that does not, and both kinds join it.
func TestFoundWithReleasedServers(t *testing.T) {
	fullTier(t)
	was := chorddOf(t, "a0ab3395") // before Parallel, so that the compiler does not starve other rings
	t.Parallel()
	ring := make([]*chordd, 5)
	for i := range ring {
		if ring[i] = newChordd(t, fmt.Sprint("server ", i)); i%2 == 0 {
			ring[i].program = was
		}
	}
	for _, d := range ring[:3] {
		d.start("--bootstrap-expect", "3", "--join", ring[0].listen+","+ring[1].listen)
	}
	waitReady(t, ring[:3]...)
	want := packageList(1, 200)
	importAll(t, ring[1], want)
	for i := 3; i < len(ring); i++ {
		ring[i].start("--join", ring[i-1].listen) // a server of the other release
		waitReady(t, ring[i])
	}
	waitSettled(t, ring...)
	checkExport(t, ring[3], want)
}
