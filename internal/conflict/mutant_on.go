//go:build mutants

package conflict

import "os"

// On reports whether the variable CHORD_MUTANT names the mutant.
func (m Mutant) On() bool { return os.Getenv("CHORD_MUTANT") == string(m) }
