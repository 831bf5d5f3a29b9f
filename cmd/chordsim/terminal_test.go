package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/chordkv/chord/internal/testutil/clitest"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestTerminal runs the command lines of TestGolden, and the help of all commands, on a terminal.
func TestTerminal(t *testing.T) {
	testtier.FullOnly(t)
	scripts, err := filepath.Abs("testdata/golden")
	if err != nil {
		t.Fatal(err)
	}
	datadriven.Walk(t, scripts, func(t *testing.T, path string) {
		t.Chdir(t.TempDir())
		w := newWorld()
		w.StdoutTTY, w.StderrTTY = true, true
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			golden(t, w, d)
			if args := splitWords(t, d.Input); d.Cmd == "chordsim" && !slices.Contains(args, "json") {
				clitest.Fits(t, args, w.out.String()+w.err.String())
			}
			return d.Expected
		})
	})
	w := newWorld()
	clitest.HelpFits(t, newRoot(&w.app), func(args ...string) (int, string) {
		code := w.chordsim(t.Context(), args...)
		return code, w.out.String()
	})
}
