//go:build !mutants

package conflict

// On reports whether the mutant is enabled.
func (Mutant) On() bool { return false }
