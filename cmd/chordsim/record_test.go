package main

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

func TestRecord(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	w := newWorld()
	w.must(t, cli.ExitOK, "run", "classroom", "-o", "json", "--out", "out", "--record")
	recorded := w.result(t)
	const link = `href="replay.html"`
	if !strings.Contains(read(t, "out", "report.html"), link) || !strings.Contains(read(t, "out", "replay.html"), "<canvas") {
		t.Error("the report does not link to a replay")
	}
	if w.must(t, cli.ExitUsage, "replay", "out/replay.html"); !strings.Contains(w.err.String(), "open it in a browser") {
		t.Errorf("replay of the page: got %q, want a hint at the browser", w.err.String())
	}
	w.must(t, cli.ExitOK, "run", "classroom", "-o", "json", "--out", "out")
	if plain := w.result(t); plain.Checksum == "" || plain.Checksum != recorded.Checksum {
		t.Errorf("checksum %q with --record, and %q without", recorded.Checksum, plain.Checksum)
	}
	if _, ok := files(t, "out")["replay.html"]; ok || strings.Contains(read(t, "out", "report.html"), link) {
		t.Error("a run without --record has a replay")
	}
}

func TestHeadlineOfAPartitionedRun(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	newWorld().must(t, cli.ExitOK, "run", "classroom", "--out", "out", "--set", "faults=[{kind: partition, at: 30s, for: 10s}]")
	if !strings.Contains(read(t, "out", "report.html"), "the correct owner is the one among the reachable nodes") {
		t.Error("the report does not say which lookups count as correct during a partition")
	}
}
