package experiment

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file reports settings that make no difference. Their flat curve would otherwise pass for a result, although the
// value was capped or never used.

// addIdentical names the settings that share a fingerprint. An empty fingerprint matches no other.
func addIdentical(r *Report, what string, names, fingerprints []string) {
	groups := make(map[string][]string)
	for i, f := range fingerprints {
		groups[f] = append(groups[f], "("+names[i]+")")
	}
	var found []string
	for _, f := range fingerprints {
		if f != "" && len(groups[f]) > 1 {
			found = append(found, strings.Join(groups[f], " = "))
		}
		delete(groups, f)
	}
	if len(found) > 0 {
		r.Headline = strings.TrimSpace(fmt.Sprintf("Some settings gave identical %s. %s", what, r.Headline))
		addWarnings(r, []string{fmt.Sprintf("these settings gave identical %s, so their difference had no effect: %s", what, listGaps(found))})
	}
}

// addIdenticalRuns compares the settings whose runs have all finished. It includes the metrics, because checksums do
// not cover the sizes of messages or the period of measurement.
func (s Sweep) addIdenticalRuns(r *Report, results []*Outcome) {
	names, fingerprints := make([]string, s.settings()), make([]string, s.settings())
	for i, runs := range slices.Collect(slices.Chunk(results, s.seeds())) {
		if slices.Contains(runs, nil) {
			continue
		}
		var values []any
		for _, o := range runs {
			values = append(values, o.Checksum)
			for _, m := range o.Metrics {
				if m.Name != graceMetric {
					values = append(values, m.Value)
				}
			}
		}
		names[i], fingerprints[i] = s.settingName(i), string(mustJSON(values))
	}
	addIdentical(r, "runs", names, fingerprints)
}

// addIdenticalRows compares the rows of an experiment's table. Counts, and times that are sampled four times a
// second, may well be equal, so only rows with at least two finer measurements take part.
func addIdenticalRows(r *Report, t *Table) {
	names, fingerprints := make([]string, len(t.Rows)), make([]string, len(t.Rows))
	for i, row := range t.Rows {
		var setting []string
		var measured []float64
		fractions := 0
		for j, c := range t.Columns {
			if c.Of == Given {
				setting = append(setting, c.Title()+" "+t.Text(i, j))
			} else if x, ok := c.raw(row[j]).(float64); ok && c.Of == Ours {
				measured = append(measured, x)
				if math.Mod(x, 0.25) != 0 {
					fractions++
				}
			}
		}
		if fractions >= 2 && len(setting) > 0 {
			names[i], fingerprints[i] = strings.Join(setting, ", "), fmt.Sprint(measured)
		}
	}
	addIdentical(r, "results in the table "+t.Name, names, fingerprints)
}
