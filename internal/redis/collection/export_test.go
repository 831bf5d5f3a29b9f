package collection

import (
	"math/rand/v2"
	"testing"
)

// SeedIDs makes page IDs a function of the seed until the test ends.
func SeedIDs(t *testing.T, seed uint64) {
	previous := systemRandom
	systemRandom = rand.New(rand.NewPCG(seed, 0)).Uint64
	t.Cleanup(func() { systemRandom = previous })
}
