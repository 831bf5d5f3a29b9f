//go:build mutants

package node

import "github.com/chordkv/chord/node/internal/mutant"

// Mutants returns the names of the mutants that the simulator's scenarios are expected to detect. A mutant is a
// deliberate bug for mutation testing, and disables one safeguard.
func Mutants() []string { return mutant.Mutants() }

// UnitMutants returns the names of the mutants (deliberate bugs) that this package's tests detect.
func UnitMutants() []string { return mutant.UnitMutants() }

// SetMutant enables the named mutant (a deliberate bug) for the whole program, and disables the previously enabled
// mutant. The name "" disables all mutants. SetMutant panics if the name is unknown.
func SetMutant(name string) { mutant.SetMutant(name) }
