package store_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// The records of a hash tag share most of their path in the hash tree, which a batch updates only once.
func TestDigestsOfHashTags(t *testing.T) {
	for name, s := range map[string]kv.Store{"memory": store.NewMemory(), "pebble": openPebble(t, t.TempDir(), smallOptions())} {
		rng := rand.New(rand.NewPCG(1, 2))
		random := func(tag int) kv.Record {
			r := put(fmt.Sprintf("{%d}%d", tag, rng.IntN(4000)), "value", 1+rng.IntN(1<<20))
			r.Place = ring.BySlot.Of(r.Key)
			return r
		}
		for round := range testtier.Pick(40, 120) {
			batch := make([]kv.Record, 1+rng.IntN(150))
			for i := range batch {
				batch[i] = random(round%2 + i/100)
			}
			if _, err := s.Apply(batch); err != nil {
				t.Fatal(err)
			}
			arc := ring.Arc{After: random(rng.IntN(3)).Place, Through: random(rng.IntN(3)).Place}
			entries, err := s.List(arc, kv.Cursor{}, 1<<30)
			if err != nil {
				t.Fatal(err)
			}
			if sums, err := s.Digest([]ring.Arc{arc}); err != nil || sums[0] != summary(entries) {
				t.Fatalf("%s, batch %d: the digest is %+v, %v; want %+v", name, round, sums, err, summary(entries))
			}
		}
	}
}
