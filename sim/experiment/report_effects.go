package experiment

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/sim"
)

const entriesTable = "entries"

// This file reports where runs differ from what their scenario asked for.

func addEffects(r *Report, effects []sim.Effect) {
	if len(effects) == 0 {
		return
	}
	t := r.AddTable(entriesTable, "Events of each entry",
		Column{Name: "entry", Of: Given, Doc: "churn, fault or workload entry of the scenario"},
		Column{Name: "event", Of: Given, Doc: "what is counted, including the warm-up"},
		Column{Name: "expected", Digits: 1, Doc: "mean that follows from the entry's rates, or else the events that were due"},
		Column{Name: "realized", Doc: "events that took effect"},
		Column{Name: "suppressed", Doc: "events that were due, but had no effect"},
		Column{Name: "reason", Doc: "why events were suppressed"},
	)
	t.brief = &Table{Title: "Events that differ from the scenario", Columns: t.Columns}
	for _, e := range effects {
		t.Add(e.Entry, e.Event, e.Expected, e.Realized, e.Suppressed, e.Reason)
		if e.Gap() {
			t.brief.Add(t.Rows[len(t.Rows)-1]...)
		}
	}
}

func gapsOf(res *sim.Result) (gaps []string) {
	for _, e := range res.Effects {
		if e.Gap() {
			gaps = append(gaps, e.String())
		}
	}
	return gaps
}

// listGaps is short enough for a headline.
func listGaps(gaps []string) string {
	const most = 2
	if len(gaps) > most {
		return fmt.Sprintf("%s; and %d more", strings.Join(gaps[:most], "; "), len(gaps)-most)
	}
	return strings.Join(gaps, "; ")
}

func addWarnings(r *Report, warnings []string) {
	for _, w := range warnings {
		if note := "Warning: " + w + "."; !slices.Contains(r.Notes, note) {
			r.AddNote(note)
		}
	}
}

// addCaveats adds the gaps and warnings of a sweep's runs, and says which runs the means exclude.
func (s Sweep) addCaveats(r *Report, results []*Outcome) {
	differing, stopped := 0, 0
	for i, o := range results {
		if o == nil {
			continue
		}
		addWarnings(r, o.Warnings)
		run := strings.TrimPrefix(fmt.Sprintf("%s, seed %d", s.settingName(i/s.seeds()), s.First+uint64(i%s.seeds())), ", ")
		for _, gap := range o.Gaps {
			r.Gaps = append(r.Gaps, fmt.Sprintf("%s (%s)", gap, run))
		}
		if len(o.Gaps) > 0 {
			differing++
		}
		if o.Stopped {
			stopped++
		}
	}
	if differing > 0 {
		r.Headline = fmt.Sprintf("In %d of %d runs, the events differ from the scenario: %s. %s", differing, len(results), listGaps(r.Gaps), r.Headline)
	}
	if stopped > 0 {
		r.Headline = strings.TrimSpace(fmt.Sprintf("%s The means exclude %d of the runs, which a check stopped early.", r.Headline, stopped))
	}
}
