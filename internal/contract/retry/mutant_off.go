//go:build !mutants

package retry

func (mutant) on() bool { return false }
