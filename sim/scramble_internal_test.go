package sim

import (
	"testing"

	"github.com/chordkv/chord/ring"
)

func TestShapeRingsSplitsSmallRings(t *testing.T) {
	live := []ring.Ref{{Addr: "a"}, {Addr: "b"}, {Addr: "c"}}
	for seed := range uint64(100) {
		for _, cycle := range cycles(ShapeRings, live, NewRand(seed, "fault", 0)) {
			if len(cycle) == len(live) {
				t.Errorf("seed %d: all nodes are in one ring", seed)
			}
		}
	}
}
