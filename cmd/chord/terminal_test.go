package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/chordkv/chord/internal/testutil/clitest"
)

// data are the commands whose output is that of users, and stays as it is.
var data = []string{"get", "mget", "watch", "export", "keys"}

// Every row of a table fits on one line of 80 columns, even with long addresses. A terminal would wrap wider rows.
func TestTablesFit(t *testing.T) {
	const long = "192.168.10.200:7400"
	w := goldenWorld()
	for i := range w.ring.members {
		w.ring.members[i].Node.Addr = long
	}
	for i := range w.ring.trace.Hops {
		w.ring.trace.Hops[i].Node.Addr = long
	}
	w.ring.trace.Owner.Self.Addr, w.admin.status.Addr, w.admin.status.Gossip = long, long, nil
	w.admin.status.Nodes[0].Predecessor.Addr, w.admin.status.Nodes[0].Successors[0].Addr = long, long
	for _, report := range w.admin.repaired[:4] {
		report.Repaired.Peer.Addr = long
	}
	for _, args := range [][]string{{"status"}, {"ring"}, {"lookup", "hello", "--trace"}, {"repair"}} {
		clitest.Fits(t, args, w.must(t, args...))
	}
	w.out.Reset()
	when := unixText(1_800_000_000)
	w.printAccess(accessJSON{Connections: []connectionJSON{{Grant: "client:web write:a/", From: long, Since: when, Made: when}}})
	clitest.Fits(t, []string{"access"}, w.out.String())
}

// TestTerminal runs the command lines of TestGolden, and the help of all commands, on a terminal.
func TestTerminal(t *testing.T) {
	scripts, err := filepath.Abs("testdata/golden")
	if err != nil {
		t.Fatal(err)
	}
	datadriven.Walk(t, scripts, func(t *testing.T, path string) {
		t.Chdir(t.TempDir())
		w := goldenWorld()
		w.terminal = true
		failures := make(map[string]error)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			golden(t, w, failures, d)
			if args := splitWords(t, d.Input); d.Cmd == "chord" && !slices.Contains(args, "json") && len(args) > 0 && !slices.Contains(data, args[0]) {
				clitest.Fits(t, args, w.out.String()+w.err.String())
			}
			return d.Expected
		})
	})
	w := newWorld()
	clitest.HelpFits(t, newRoot(w.app), func(args ...string) (int, string) {
		code := w.chord(t, args...)
		return code, w.out.String()
	})
}
