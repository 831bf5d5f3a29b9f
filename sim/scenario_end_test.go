package sim_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/sim"
)

// TestWhatTheEndCuts: what would begin after the end of a run is an error, and what the end cuts is told, for
// everything that has a time.
func TestWhatTheEndCuts(t *testing.T) {
	trace := func(text string) string { return "churn: [{kind: trace, file: " + writeFile(t, text) + "}]" }
	for name, tt := range map[string]struct{ scenario, refused, noted string }{
		"nothing":              {"faults: [{kind: pause, at: 4m, for: 1m, count: 1}]", "", ""},
		"to the end":           {"faults: [{kind: pause, at: 4m, count: 1}]", "", ""},
		"fault":                {"faults: [{kind: pause, at: 6m, count: 1}]", "faults[0].at: the value must be less than the run's duration (5m0s), but is 6m0s", ""},
		"long fault":           {"faults: [{kind: pause, at: 4m, for: 2m, count: 1}]", "", "faults[0].for: this entry lasts until 6m0s, but the run ends at 5m0s"},
		"repeated too long":    {"faults: [{kind: pause, at: 4m, for: 1s, every: 10s, until: 1h, count: 1}]", "", "faults[0].until: this entry lasts until 1h0m0s"},
		"churn":                {"churn: [{kind: poisson, crashes: 1, from: 5m}]", "churn[0].from: the value must be less than the run's duration (5m0s), but is 5m0s", ""},
		"long churn":           {"churn: [{kind: poisson, crashes: 1, until: 6m}]", "", "churn[0].until: this entry lasts until 6m0s"},
		"slow crowd":           {"churn: [{kind: flash-crowd, count: 9, from: 1m, within: 5m}]", "", "churn[0].within: this entry lasts until 6m0s"},
		"workload":             {"workload: [{op: lookup, rate: 1, from: 7m}]", "workload[0].from: the value must be less than the run's duration (5m0s), but is 7m0s", ""},
		"long workload":        {"workload: [{op: lookup, rate: 1, until: 7m}]", "", "workload[0].until: this entry lasts until 7m0s"},
		"joins":                {"start: join\njoin-interval: 5m", "join-interval: the value must be less than the run's duration (5m0s), but is 5m0s", ""},
		"long joins":           {"start: join\njoin-interval: 1m", "", "join-interval: 5 of 10 servers would join after the run ends at 5m0s"},
		"trace":                {trace("# since 1970\n1145000010,3,crash\n1145000070,3,join\n"), "in.txt:2: the first event is at 1145000010 s, but", ""},
		"long trace":           {trace("299,3,crash\n300,3,join\n400,3,crash\n"), "", "in.txt:2: 2 of 3 events come after the run ends at 5m0s"},
		"trace behind a start": {strings.Replace(trace("100,3,crash\n"), "}]", ", from: 4m}]", 1), "in.txt:1: the first event", ""},
		"trace that is to end": {strings.Replace(trace("100,3,crash\n400,3,join\n"), "}]", ", until: 2m}]", 1), "", ""},
	} {
		s, err := sim.ParseScenario("test.yaml", []byte("duration: 5m\nnodes: 10\n"+tt.scenario))
		if (err != nil) != (tt.refused != "") || err != nil && !strings.Contains(err.Error(), tt.refused) {
			t.Errorf("%s: got %v, want %q", name, err, tt.refused)
		}
		if got := strings.Join(s.Notes(), "; "); err == nil && (got == "") != (tt.noted == "") || !strings.Contains(got, tt.noted) {
			t.Errorf("%s: noted %q, want %q", name, got, tt.noted)
		}
	}
}
