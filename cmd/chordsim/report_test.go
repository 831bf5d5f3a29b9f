package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Reports begin with a sentence and the plots, and list the protocol parameters that were in effect.
func TestReportsLeadWithTheResult(t *testing.T) {
	testtier.FullOnly(t)
	t.Chdir(t.TempDir())
	w := newWorld()
	scaled := []string{"paper", "--nodes", "40", "--duration", "8m"}
	run := w.must(t, cli.ExitOK, append([]string{"run", "--out", "run"}, scaled...)...)
	sweep := w.must(t, cli.ExitOK, append([]string{
		"sweep", "--out", "sweep", "--set", "churn[0].crashes=0.05,0.1", "--set", "node.stabilize-interval=10s,60s", "--seeds", "1..2",
	}, scaled...)...)
	for line := range strings.SplitSeq(run+sweep, "\n") {
		if n := utf8.RuneCountInString(line); n > 80 {
			t.Errorf("a line has %d columns: %s", n, line)
		}
	}
	for _, c := range []struct{ text, want string }{
		{run, `^[\d.]+% of [\d,]+ lookups found the correct owner`},
		{run, `(?m)^  plain-lookups +true +false$`},
		{read(t, "run", "report.html"), `(?s)class="lead"><b>[\d.]+% .*id="fig-hops".*id="fig-ring".*id="totals".*id="parameters"`},
		{read(t, "run", "report.html"), `(?s)id="parameters".*>plain-lookups<.*<summary>Show all \d+<.*>max-hops<.*<summary>scenario`},
		{read(t, "run", "report.html"), `>hops</td><td[^>]*>\d(\.\d\d?)?<`},
		{read(t, "run", "parameters.csv"), `(?s)\nsuccessors,20,16,\n.*\nmax-hops,64,64,\n`},
		{read(t, "run", "fig-hops.csv"), `(?s)\nlookups,ours,1,0\.\d+,.*\n½ log2 N = 2\.6,theory,2\.6\d+,`},
		{read(t, "run", "fig-ring.csv"), `(\ncorrect successor,ours,0\.\d+.*){10}`},
		{sweep, `^Lookup failures ranged from [\d.]+% \(crashes 0\.\d+, stabilize-interval 10s\)\s+to\s+[\d.]+%\s+\(crashes\s+0\.1,\s+stabilize-interval\s+60s\)`},
		{sweep, `(?m)^  crashes +stabilize-interval +lookup failures +maintenance`},
		{read(t, "sweep", "report.html"), `(?s)id="fig-by-lookup-failures".*id="fig-trade-off".*id="means"`},
		{read(t, "sweep", "parameters.csv"), `\nstabilize-interval,"10s, 1m0s",1s,\n`},
		{read(t, "sweep", "fig-by-lookup-failures.svg"), `(?s)>churn rate: churn\[0\]\.crashes \[1/s\]<.*>lookup failures<.*>0(\.0)?%<`},
		{read(t, "sweep", "fig-by-lookup-failures.csv"), `\nnode.stabilize-interval 60s,ours,0\.1,0\.\d+,,\n`}, // too few seeds for an interval
	} {
		if !regexp.MustCompile(c.want).MatchString(c.text) {
			t.Errorf("no match for %s in\n%.3000s", c.want, c.text)
		}
	}
}
