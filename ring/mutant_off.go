//go:build !mutants

package ring

// on reports false, because this build has no mutants.
func (mutant) on() bool { return false }
