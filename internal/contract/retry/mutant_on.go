//go:build mutants

package retry

import (
	"slices"
	"sync/atomic"
)

// mutantNames are in the order of the constants.
var mutantNames = []string{"", "sender-forgets-unknown", "sender-resends-anew"}

var activeMutant atomic.Uint32

// Mutants returns the names that SetMutant accepts.
func Mutants() []string { return slices.Clone(mutantNames[1:]) }

// SetMutant enables the named mutant (a deliberate bug) for the whole program, and disables the previous one. The empty
// name disables all mutants. SetMutant panics if the name is unknown.
func SetMutant(name string) {
	i := slices.Index(mutantNames, name)
	if i < 0 {
		panic("retry: no mutant " + name)
	}
	activeMutant.Store(uint32(i))
}

func (m mutant) on() bool { return uint32(m) == activeMutant.Load() }
