package proof

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The few notes that are shown to a person are wrong by themselves, by the same rule, and stand in an order that agrees
// with what is known.
func TestEvidence(t *testing.T) {
	histories := testtier.Pick(1_200, 6_000)
	rules := make(map[Rule]int)
	for seed := range uint64(histories) {
		r := rand.New(rand.NewPCG(seed, 3))
		_, notes := play(r, 10+r.IntN(40), mistakes[seed%6], false)
		wrong := Check(notes, everything)
		if wrong == nil {
			continue
		}
		few := wrong.Evidence(notes)
		if slices.ContainsFunc(few, func(n Note) bool { return n.Kind == Built && n.Found == Version{} }) {
			continue // found nothing after a delete that does not matter here
		}
		rules[wrong.Rule]++
		if got := Check(few, everything); got == nil || got.Rule != wrong.Rule || len(few) > 8 {
			t.Fatalf("seed %d: of %+v the evidence is\n%+v, in which %+v is wrong", seed, wrong, few, got)
		}
		for i, n := range few {
			if slices.ContainsFunc(few[i:], func(m Note) bool { return m.before(&n) }) {
				t.Fatalf("seed %d: %+v comes too early in\n%+v", seed, n, few)
			}
		}
	}
	for _, rule := range []Rule{Back, Between, Nowhere} {
		if want := histories / 120; rules[rule] < want {
			t.Errorf("%q: %d histories, want at least %d", rule, rules[rule], want)
		}
	}
}
