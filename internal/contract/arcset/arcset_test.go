package arcset

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/ring"
)

// Random sets of a ring with eight positions agree with a test of each position.
func TestAgainstPositions(t *testing.T) {
	const positions = 8
	rng := rand.New(rand.NewPCG(1, 2))
	id := func(i int) ring.ID { return ring.ID{byte(i * 256 / positions)} }
	draw := func() ring.Arc { return ring.Arc{After: id(rng.IntN(positions)), Through: id(rng.IntN(positions))} }
	for range 2000 {
		set, arc := []ring.Arc{draw(), draw(), draw()}[:rng.IntN(4)], draw()
		inside, outside := Split(set, arc)
		for i := range positions {
			at := id(i)
			parts := slices.DeleteFunc(slices.Concat(inside, outside), func(a ring.Arc) bool { return !a.Contains(at) })
			if len(parts) > 1 || (len(parts) == 1) != arc.Contains(at) || Contains(inside, at) != (arc.Contains(at) && Contains(set, at)) {
				t.Fatalf("Split(%v, %v) = %v, %v, which is wrong at %v", set, arc, inside, outside, at)
			}
			if left := Without(set, arc); Contains(left, at) != (Contains(set, at) && !arc.Contains(at)) {
				t.Fatalf("Without(%v, %v) = %v, which is wrong at %v", set, arc, left, at)
			}
		}
		if got := Overlaps(set, arc); got != (len(inside) > 0) {
			t.Fatalf("Overlaps(%v, %v) = %v", set, arc, got)
		}
	}
}
