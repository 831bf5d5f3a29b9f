//go:build !mutants

package reach

func (mutant) on() bool { return false }
