//go:build !invariants

package mutant

// Invariants is false without the build tag invariants, so the compiler removes the checks that depend on it.
const Invariants = false
