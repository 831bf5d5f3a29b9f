package overlay

import (
	"math/rand/v2"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/ring/vivaldi"
)

// A coordinate that a server reports about itself replaces a relayed one. Of two relayed coordinates, the more accurate
// one is kept. Only a self-reported coordinate can evict an entry from a full table.
func TestSightings(t *testing.T) {
	var seen coordinates
	at := func(x, err float64) kv.Coordinate { return vivaldi.Position{X: x, Error: err}.Coordinate() }
	seen.setRelayed(kv.NewSighting("a", at(1, 0.4)))
	seen.setRelayed(kv.NewSighting("a", at(2, 0.6)))
	if got := seen.of("a"); got != at(1, 0.4) {
		t.Errorf("a is at %+v, want the more exact", got)
	}
	seen.setReported(kv.NewSighting("a", at(3, 0.8)))
	if got := seen.of("a"); got != at(3, 0.8) {
		t.Errorf("a is at %+v, want what it says itself", got)
	}
	if got := seen.of("b"); !got.IsZero() {
		t.Errorf("b is at %+v, want none", got)
	}
	rng := rand.New(rand.NewPCG(5, 6))
	for range 100_000 {
		seen.setRelayed(kv.Sighting(rng.Uint64()>>1 | 1<<63 | 1))
	}
	if n := len(seen.Rows()); n > peertable.MostRows || seen.of("a") != at(3, 0.8) {
		t.Errorf("a table of %d rows, a is at %+v", n, seen.of("a"))
	}
	seen.setReported(kv.NewSighting("c", at(4, 0.1)))
	if got := seen.of("c"); got != at(4, 0.1) {
		t.Errorf("c is at %+v in a full table, want what it says itself", got)
	}
}
