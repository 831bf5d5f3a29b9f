//go:build mutants

package node

import "github.com/chordkv/chord/node/internal/mutant"

// Mutants returns the names of the mutants that simulator scenarios detect. Each mutant disables one safeguard.
func Mutants() []string { return mutant.Mutants() }

// UnitMutants returns the names of the mutants that this package's tests detect.
func UnitMutants() []string { return mutant.UnitMutants() }

// SetMutant enables the named mutant for the whole program and disables the previous one. The name "" disables all
// mutants. It panics if the name is unknown.
func SetMutant(name string) { mutant.SetMutant(name) }
