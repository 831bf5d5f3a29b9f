//go:build mutants

package main

import (
	"bytes"
	"os"
	"os/exec"
	"testing"

	"github.com/chordkv/chord/internal/conflict"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

func TestMutants(t *testing.T) {
	testtier.FullOnly(t)
	for mutant, test := range map[conflict.Mutant]string{
		conflict.SharedNever:       "TestDiscardingConflicts",
		conflict.LeaveUnchecked:    "TestDiscardingConflicts",
		conflict.DiscardUnnoticed:  "TestDiscardingConflicts",
		conflict.DiscardLocal:      "TestDiscardingConflicts",
		conflict.DiscardDuringCopy: "TestDiscardWaitsForTheCopy",
	} {
		t.Run(string(mutant), func(t *testing.T) {
			// One run in five misses the race between a copy and its discard.
			run := exec.CommandContext(t.Context(), os.Args[0], "-test.failfast", "-test.count=12", "-test.run", "^"+test+"$")
			run.Env = append(os.Environ(), "CHORD_MUTANT="+string(mutant))
			if out, err := run.CombinedOutput(); !bytes.Contains(out, []byte("--- FAIL: "+test)) {
				t.Errorf("%s did not detect the mutant: %v\n%s", test, err, out)
			}
		})
	}
}
