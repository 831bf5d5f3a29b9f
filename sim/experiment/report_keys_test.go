package experiment_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// A report claims an unqualified success only if no key was lost and no dead server was restarted.
func TestVerdictUsesKeys(t *testing.T) {
	for want, change := range map[string]func(*sim.Result){
		"All checks passed":               func(*sim.Result) {},
		"the simulator had revived 2":     func(r *sim.Result) { r.Revived = 2 },
		"but 3 of its keys lost":          func(r *sim.Result) { r.Keys.EverLost = 3 },
		"40% were unavailable at the end": func(r *sim.Result) { r.Scenario.Heal, r.Keys.Unavailable = 0, 4 },
		"75% of 4 operations":             func(r *sim.Result) { r.Scenario.Heal, r.Totals.Gets = 0, sim.OpTotals{Done: 4, Stale: 1} },
	} {
		res := &sim.Result{Scenario: sim.DefaultScenario(), Keys: sim.KeyState{Written: 10}}
		res.Scenario.Heal = time.Minute
		change(res)
		r := experiment.OfRun(res, nil)
		got := r.Headline + " " + r.Summary
		if !strings.Contains(got, want) || strings.Contains(got, "passed") != strings.Contains(want, "passed") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
