package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

func TestQuietKeepsWarnings(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "idle.yaml", "nodes: 3\nduration: 1s\nchurn: [{kind: sessions, stable: 1, on: {mean: 1m}}]\n")
	w := newWorld()
	out := w.must(t, cli.ExitOK, "run", "idle.yaml", "-q")
	if got := w.err.String(); out != "" || !strings.Contains(got, "events differ") || !strings.Contains(got, "stable spares") {
		t.Errorf("got %q on stdout and %q on stderr, want only the gap and the warning on stderr", out, got)
	}
}

func TestNameStaysInOutputDirectory(t *testing.T) {
	for _, name := range []string{"../../x-1", "/x-1", `..\x-1`, "sweep-a/../../x", "C:x-1"} {
		if dir := new(resultFlags).dir(name, experiment.Meta{}, true); filepath.Dir(dir) != defaultOut {
			t.Errorf("%q: got the directory %s", name, dir)
		}
		s, dir := sim.DefaultScenario(), t.TempDir()
		s.Name = name
		if path, err := writeSeed(dir, s, ""); err != nil || filepath.Dir(path) != dir {
			t.Errorf("%q: got the file %s and %v", name, path, err)
		}
	}
}

func TestRunLeadsWithMainTotals(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "s.yaml", "nodes: 3\nduration: 2s\njoin-interval: 5s\nworkload: [{op: put, rate: 5, keys: 9}, {op: lookup, rate: 5}]\n")
	out := newWorld().must(t, cli.ExitOK, "run", "s.yaml")
	warning, lost := strings.Index(out, "Warning: "), strings.Index(out, "keys_lost")
	if warning < 0 || lost < warning || strings.Count(out[:lost], "\n") > 20 || strings.Count(out, "\n") > 45 {
		t.Errorf("want the warning and the lost keys at the top of a short output:\n%s", out)
	}
}
