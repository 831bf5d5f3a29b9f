package sim_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

const putsAndGets = `
nodes: 5
duration: 1m
node: {successors: 4}
workload:
  - {op: put, rate: 2, keys: 2}
  - {op: get, rate: 4, keys: 2}
`

// An answer that does not fit the others fails the run, and the report names both.
func TestWrongAnswer(t *testing.T) {
	for _, c := range []struct {
		name, want string
		change     func(n *node.Note, first node.Version)
	}{
		{"old read", "stale read: at ", func(n *node.Note, first node.Version) { n.Version, n.Value = first, nil }},
		{"another value", "a read returned a value that was never written: at ", func(n *node.Note, _ node.Version) { n.Value = []byte("rubbish") }},
	} {
		t.Run(c.name, func(t *testing.T) {
			versions := make(map[string]node.Version) // the first of each key
			reads := 0
			_, err := sim.Run(t.Context(), parse(t, putsAndGets), sim.Observer{Prepare: func(o *sim.Options) {
				before := o.Events
				o.Events = func(h *sim.Host) *node.Events {
					e := *before(h)
					notes := *e.Notes
					notes.Note = func(n node.Note) {
						first := versions[string(n.Key)]
						if n.Kind == node.NoteGiven && first.IsZero() {
							versions[string(n.Key)] = n.Version
						}
						if n.Value != nil && n.Kind == node.NoteSeen && n.Version != first {
							if reads++; reads == 100 {
								c.change(&n, first)
							}
						}
						e.Notes.Note(n)
					}
					changed := e
					changed.Notes = &notes
					return &changed
				}
			}})
			var v *sim.Violation
			if !errors.As(err, &v) || v.Check != sim.CheckAnswers || !strings.Contains(v.Detail, c.want) || strings.Count(v.Detail, " version ") != 2 {
				t.Errorf("got %v, want a violation of %s with %q and two versions", err, sim.CheckAnswers, c.want)
			}
		})
	}
}

// Answers are judged unless nothing is promised, or the scenario does not want it.
func TestAnswersThatAreJudged(t *testing.T) {
	for _, c := range []struct {
		name, more string
		judged     bool
	}{
		{"by majorities", "", true},
		{"reads of one", "node: {successors: 4, read-quorum: 1}", false},
		{"writes to one", "node: {successors: 4, write-quorum: 1}", false},
		{"disks that forget", "disk: {sync-interval: 1s}", false},
		{"disks that forget in a crash of the machine only", "disk: {sync-interval: 1s}\ncrash: process", true},
		{"the dead are given up", "node: {successors: 4, forget-dead: 1m}", false},
		{"switched off", "checks: {answers: false}", false},
	} {
		text := putsAndGets
		if strings.HasPrefix(c.more, "node:") {
			text = strings.Replace(text, "node: {successors: 4}", "", 1)
		}
		res := runScenario(t, parse(t, text+c.more), sim.Observer{})
		if got := slices.ContainsFunc(res.Checked, func(c sim.Coverage) bool { return c.Check == sim.CoverAnswers }); got != c.judged {
			t.Errorf("%s: judged %v, want %v", c.name, got, c.judged)
		}
	}
}

// Seeds that have shown an old write come back, in versions that carried out a retry anew: because who had got a record
// did not know its request, because ages were measured by clocks that were set, or because two messages of one request
// met the first conditional operation on a key.
func TestOldWritesStayOverwritten(t *testing.T) {
	testtier.FullOnly(t)
	text, err := os.ReadFile("testdata/mutants/rough.yaml")
	if err != nil {
		t.Fatal(err)
	}
	const conditions = `
  - {op: cas, rate: 8, keys: 24, retries: 20, timeout: 30s}
  - {op: incr, rate: 4, keys: 8, retries: 20, timeout: 20s}
`
	for _, c := range []struct {
		clocks, more string
		seeds        []uint64
	}{
		{"250ms", "", []uint64{115, 183, 185}},
		{"1h", "", []uint64{146, 159, 188}},
		{"1h", conditions, []uint64{44}},
	} {
		for _, seed := range c.seeds {
			s := parse(t, strings.ReplaceAll(string(text), "1h}", c.clocks+"}")+c.more)
			s.Seed = seed
			if _, err := sim.Run(t.Context(), s, sim.Observer{}); err != nil {
				t.Errorf("clocks %s off, seed %d: %v", c.clocks, seed, err)
			}
		}
	}
}
