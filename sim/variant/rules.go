package main

import (
	"math/big"
	"slices"

	"github.com/chordkv/chord/ring"
)

// variant is a named set of routing rules.
type variant struct {
	name  string
	rules *ring.Rules
}

// variants lists the rules to compare; add yours here. The first entry is the baseline.
var variants = []variant{
	{"chord", nil},
	{"random-fingers", &ring.Rules{Finger: randomFinger}},
	{"cautious-hops", &ring.Rules{NextHop: cautiousHop}},
}

// randomFinger aims each finger at a random point of its interval instead of at the start. The point comes from a hash,
// so that runs are reproducible and a finger does not move with every refresh.
func randomFinger(self ring.Ref, start, end ring.ID) ring.ID {
	hash, length := ring.Hash(slices.Concat(self.ID[:], start[:])), ring.Distance(start, end)
	n := new(big.Int).SetBytes(hash[:])
	var offset ring.ID
	n.Mod(n, new(big.Int).SetBytes(length[:])).FillBytes(offset[:])
	return start.Add(offset)
}

// cautiousHop goes to the second closest node before the identifier instead of the closest.
func cautiousHop(_ ring.Ref, _ ring.ID, candidates []ring.Ref) int {
	return min(1, len(candidates)-1)
}
