//go:build !race

package ring_test

import (
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/ring"
)

// TestBetween compares Between with the definition in [Zave, module "identifiers"], for all triples of an 8-bit ring.
// It places those 8 bits in each part of the identifier that the comparison loads as one word. The quick tier takes
// every fourth position.
func TestBetween(t *testing.T) {
	for _, at := range []int{0, 8, 19} {
		ids := make([]ring.ID, testtier.Pick(64, 256))
		for i := range ids {
			ids[i][at] = byte(i * 256 / len(ids))
		}
		for a := range ids {
			for x := range ids {
				for b := range ids {
					want := a < x && x < b
					if a >= b {
						want = a < x || x < b
					}
					if got := ring.Between(ids[a], ids[x], ids[b]); got != want {
						t.Fatalf("byte %d: Between(%d, %d, %d): got %v, want %v", at, a, x, b, got, want)
					}
				}
			}
		}
	}
}
