package main

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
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
