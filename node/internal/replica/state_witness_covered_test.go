package replica

import (
	"testing"

	"github.com/chordkv/chord/ring"
)

// A join replaces the earlier joins that it covers completely, and no others.
func TestJoinReplacesCoveredJoins(t *testing.T) {
	arc := func(after, through byte) ring.Arc { return ring.Arc{After: ring.ID{after}, Through: ring.ID{through}} }
	var m memorySpan
	m.joined(arc(2, 3), 1)
	m.joined(arc(4, 8), 2)
	m.joined(arc(1, 5), 3)
	if len(m.joins) != 2 || m.since(ring.ID{3}) != 3 || m.since(ring.ID{7}) != 2 {
		t.Errorf("got %v, want the last two joins", m.joins)
	}
}
