package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Reports fit 80 columns and show shares as percentages, while the data files keep fractions.
func TestReportsAreReadable(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	write(t, "small.yaml", small+data)
	w := newWorld()
	run := w.must(t, cli.ExitOK, "run", "small.yaml", "--out", "run")
	sweep := w.must(t, cli.ExitOK, "sweep", "small.yaml", "--set", "node.stabilize-interval=1s,10s", "--set", "churn=[]", "--seeds", "1..2", "--out", "sweep")
	params := w.must(t, cli.ExitOK, "experiment", "churn-p2psim", "--params")
	for line := range strings.SplitSeq(run+sweep+params, "\n") {
		if n := utf8.RuneCountInString(line); n > 80 {
			t.Errorf("a line has %d columns: %s", n, line)
		}
	}
	for _, c := range []struct{ text, want string }{
		{run, `ops_succeeded +100%\n`},
		{read(t, "run", "report.html"), `lookups_right</td><td[^>]*>100%<`},
		{read(t, "run", "totals.csv"), `lookups_right,1,`},
		{sweep, `(?m)^  10s .* 100%`},
		{sweep, `(?m)^  stabilize-interval .*messages`}, // the last block repeats the swept field
		{read(t, "sweep", "means.csv"), `^node_stabilize_interval,churn,runs,.*,steps,`},
	} {
		if !regexp.MustCompile(c.want).MatchString(c.text) {
			t.Errorf("no match for %s in\n%.3000s", c.want, c.text)
		}
	}
}
