//go:build mutants

package main

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

// Where a safeguard is missing, the search finds a run that goes wrong, and its file shows it again.
func TestMutantsAreFoundByLikeness(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "busy.history", save(t, oldRead(t)))
	node.SetMutant("retry-anew")
	t.Cleanup(func() { node.SetMutant("") })
	w := newWorld()
	w.must(t, cli.ExitUnhealthy, "replay", "busy.history", "--search")
	_, command, ok := strings.Cut(w.err.String(), "Replay it: chordsim ")
	if !ok {
		t.Fatalf("got %s", w.err.String())
	}
	w.must(t, cli.ExitUnhealthy, strings.Fields(command)...)
	if got := w.err.String(); !strings.Contains(got, "the check Answers failed") {
		t.Errorf("the scenario shows %s", got)
	}
}
