//go:build mutants

package node

import "github.com/chordkv/chord/node/internal/mutant"

// Mutants returns the names of the deliberate bugs that the simulator's scenarios are expected to detect. Each of these
// bugs, called a mutant, disables one safeguard for mutation testing.
func Mutants() []string { return mutant.Mutants() }

// UnitMutants returns the names of the mutants (deliberate bugs) that this package's tests detect.
func UnitMutants() []string { return mutant.UnitMutants() }

// SetMutant enables the named mutant (a deliberate bug) for the whole program, and disables the previously enabled
// mutant. The name "" disables all mutants. SetMutant panics if the name is unknown.
func SetMutant(name string) { mutant.SetMutant(name) }
