package experiment

import (
	"fmt"

	"github.com/chordkv/chord/sim"
)

// PeersText says what the users of a peer-to-peer ring notice. It is empty for any other ring.
func PeersText(t sim.PeerTotals) string {
	if t.Reachable == 0 {
		return ""
	}
	n := func(count int) string { return groupDigits(int64(count)) }
	text := fmt.Sprintf("Of %s operations whose peer reached a copy of the key, %s failed.", n(t.Reachable), percent(float64(t.Failed)/float64(t.Reachable)))
	if t.Forced > 0 {
		text += fmt.Sprintf(" Left for an operator: %s of %s forced elections, and %s conflicts, of which %s had only been overwritten.",
			n(t.Losses), n(t.Forced), n(t.Conflicts), n(t.Overwritten))
	}
	return text
}
