//go:build mutants

package door_test

import (
	"testing"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// The simulator catches the same mutants, so it runs the rules that the frontends run.
func TestMutants(t *testing.T) {
	defer retry.SetMutant("")
	for _, name := range retry.Mutants() {
		retry.SetMutant(name)
		caught := false
		for _, c := range frontend.Cases() {
			raced.Bubble(t, func(t *testing.T) { caught = frontend.Check(t, c) != nil || caught })
		}
		if !caught {
			t.Errorf("TestFailureSequences does not catch the mutant %s", name)
		}
	}
}
