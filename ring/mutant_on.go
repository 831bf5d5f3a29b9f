//go:build mutants

package ring

import (
	"slices"
	"sync/atomic"
)

// mutantNames are in the order of the constants.
var mutantNames = []string{
	"", "adopt-any", "drop-any", "adopt-bare", "join-anywhere", "predecessor-any", "predecessor-unset", "predecessor-kept",
}

var activeMutant atomic.Uint32

// Mutants returns the names of the mutants that SetMutant accepts. A mutant is a deliberate bug that disables one of
// the protocol's safeguards, so that tests can show that they detect the bug.
func Mutants() []string { return slices.Clone(mutantNames[1:]) }

// SetMutant enables the named mutant (a deliberate bug; see [Mutants]) for the whole program. At most one mutant is
// enabled at a time, and the empty name disables all mutants. SetMutant panics if the name is unknown.
func SetMutant(name string) {
	i := slices.Index(mutantNames, name)
	if i < 0 {
		panic("ring: no mutant " + name)
	}
	activeMutant.Store(uint32(i))
}

// on reports whether the mutant is enabled.
func (m mutant) on() bool { return uint32(m) == activeMutant.Load() }
