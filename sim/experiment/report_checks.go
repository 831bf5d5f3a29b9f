package experiment

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/chordkv/chord/sim"
)

// coverageMetrics say of each check of a scenario how much of the run it was active.
func coverageMetrics(checked []sim.Coverage) []Metric {
	metrics := []Metric{
		{sim.CoverRing + "_checked", "", "share of the run in which checks.ring was active", 5, math.NaN()},
		{sim.CoverLookups + "_checked", "", "share of the run in which checks.lookups was active", 5, math.NaN()},
		{sim.CoverReads + "_checked", "", "share of the run in which checks.data forbade stale reads", 5, math.NaN()},
		{sim.CoverServes + "_checked", "", "share of the run in which checks.serves was active", 5, math.NaN()},
	}
	for i := range metrics {
		for _, c := range checked {
			if c.Check+"_checked" == metrics[i].Name {
				metrics[i].Value = c.Active.Seconds() / c.Of.Seconds()
			}
		}
	}
	return metrics
}

// CoverageText returns a sentence that says how long each of the simulator's invariant checks was active during a run.
// It returns an empty string if no checks were enabled.
func CoverageText(checked []sim.Coverage) string {
	if len(checked) == 0 {
		return ""
	}
	parts := make([]string, len(checked))
	for i, c := range checked {
		parts[i] = fmt.Sprintf("%s %v", c.Check, c.Active.Round(time.Millisecond))
	}
	return fmt.Sprintf("Time that each check was active, out of %v: %s.", checked[0].Of.Round(time.Millisecond), strings.Join(parts, ", "))
}

// Answers counts the responses that clients received in one or more runs.
type Answers struct {
	Lookups       int `json:"lookups"`
	LookupsWrong  int `json:"lookups_wrong"`
	LookupsFailed int `json:"lookups_failed"`
	Writes        int `json:"writes_done"`
	Gets          int `json:"gets"`
	GetsFailed    int `json:"gets_failed"`
	GetsStale     int `json:"gets_stale"` // reads that missed a write that was acknowledged before the read began

	Commands        int `json:"commands,omitempty"` // of the workloads of Redis commands
	CommandsFailed  int `json:"commands_failed,omitempty"`
	CommandsUnknown int `json:"commands_unknown,omitempty"`
}

// AnswersOf extracts the response counts from the totals of a run.
func AnswersOf(t *sim.Totals) Answers {
	return Answers{
		t.Lookups.Done(), t.Lookups.Wrong, t.Lookups.Failed, t.Puts.Done + t.Changes.Done, t.Gets.Done + t.Gets.Failed, t.Gets.Failed, t.Gets.Stale,
		t.Commands.Done + t.Commands.Failed + t.Commands.Unknown, t.Commands.Failed, t.Commands.Unknown,
	}
}

// Add adds the counts of another run.
func (a *Answers) Add(b Answers) {
	*a = Answers{
		a.Lookups + b.Lookups, a.LookupsWrong + b.LookupsWrong, a.LookupsFailed + b.LookupsFailed, a.Writes + b.Writes, a.Gets + b.Gets,
		a.GetsFailed + b.GetsFailed, a.GetsStale + b.GetsStale,
		a.Commands + b.Commands, a.CommandsFailed + b.CommandsFailed, a.CommandsUnknown + b.CommandsUnknown,
	}
}

// String returns sentences that state how many responses were wrong, failed or stale. It returns "" if there were no
// operations.
func (a Answers) String() string {
	number := func(n int) string { return groupDigits(int64(n)) }
	var parts []string
	if a.Lookups > 0 {
		parts = append(parts, fmt.Sprintf("Of %s lookups, %s returned a wrong node and %s failed.", number(a.Lookups), number(a.LookupsWrong), number(a.LookupsFailed)))
	}
	if a.Gets > 0 {
		parts = append(parts, fmt.Sprintf("Of %s gets, %s failed and %s missed an acknowledged write.", number(a.Gets), number(a.GetsFailed), number(a.GetsStale)))
	} else if a.Writes > 0 {
		parts = append(parts, "The workload has no gets, so it did not read the writes back.")
	}
	if a.Commands > 0 {
		parts = append(parts, fmt.Sprintf("Of %s Redis commands, %s failed and %s had an unknown outcome.", number(a.Commands), number(a.CommandsFailed), number(a.CommandsUnknown)))
	}
	return strings.Join(parts, " ")
}
