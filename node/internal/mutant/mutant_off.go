//go:build !mutants

package mutant

// On returns false, because a build without the tag mutants has all safeguards.
func (Mutant) On() bool { return false }
