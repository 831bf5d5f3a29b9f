package experiment

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// addParameters lists the protocol parameters. If the runs of a report differ in a parameter, its
// row lists every value. The terminal and the page show the values that differ from the defaults.
func addParameters(r *Report, configs ...node.Config) { listParameters(r, configs, nil) }

// listParameters is like addParameters, but also takes the measured values of sim.Result.Grace.
func listParameters(r *Report, configs []node.Config, graces []time.Duration) {
	t := r.AddTable("parameters", "Protocol parameters",
		Column{Name: "parameter", Of: Given, Doc: "field in the section \"node\" of a scenario"},
		Column{Name: "value", Doc: "the stated value; several values if the runs differ"},
		Column{Name: "default", Doc: "the value in a scenario without a preset; chordd has other defaults for finger-candidates and grace"},
		Column{Name: "effective", Doc: "the values in effect, if they differ from the stated ones"},
	)
	t.brief = &Table{Title: "Protocol parameters that differ from the simulator's defaults", Columns: t.Columns}
	t.folded = true
	all := sim.Parameters(configs[0])
	values := make([][]string, len(all))
	for _, c := range configs {
		for i, p := range sim.Parameters(c) {
			if !slices.Contains(values[i], p.Value) {
				values[i] = append(values[i], p.Value)
			}
		}
	}
	effective := effectiveValues(r, configs, graces)
	for i, p := range all {
		value := strings.Join(values[i], ", ")
		t.Add(p.Name, value, p.Default, effective[p.Name])
		if value != p.Default {
			t.brief.Add(p.Name, value, p.Default, effective[p.Name])
		}
	}
}

// effectiveValues returns the values in effect for the parameters that the protocol has capped, and explains them.
func effectiveValues(r *Report, configs []node.Config, graces []time.Duration) map[string]string {
	effective := make(map[string]string)
	if slices.ContainsFunc(configs, func(c node.Config) bool { return c.FingerCandidates > c.Successors+1 }) {
		effective["finger-candidates"] = distinct(configs, func(c node.Config) string { return strconv.Itoa(min(c.FingerCandidates, c.Successors+1)) })
		r.AddNote("The effective finger-candidates is " + effective["finger-candidates"] + ", because it is at most successors + 1.")
	}
	graces = slices.DeleteFunc(graces, func(d time.Duration) bool { return d == 0 })
	if len(graces) > 0 && slices.ContainsFunc(configs, func(c node.Config) bool { return c.Grace > 0 && !c.FixedGrace && !slices.Contains(graces, c.Grace) }) {
		effective["grace"] = distinct(graces, time.Duration.String)
		r.AddNote("The effective grace is " + effective["grace"] + ", because the wait depends on the stored data. For a fixed wait, set node.fixed-grace.")
	}
	return effective
}

// distinct lists the different texts of the values.
func distinct[T any](values []T, text func(T) string) string {
	var texts []string
	for _, v := range values {
		if !slices.Contains(texts, text(v)) {
			texts = append(texts, text(v))
		}
	}
	return strings.Join(texts, ", ")
}

// configsOf returns the protocol parameters of each of an experiment's points.
func configsOf[T any](points []T, config func(T) node.Config) []node.Config {
	configs := make([]node.Config, len(points))
	for i, pt := range points {
		configs[i] = config(pt)
	}
	return configs
}

// configs returns the distinct protocol parameters of the sweep's runs. The base scenario is passed as text, because
// Merge must work without the files that the scenario refers to.
func (s Sweep) configs(base []byte) ([]node.Config, error) {
	var configs []node.Config
	seen := make(map[node.Config]bool)
	for setting := range s.settings() {
		text, err := changeYAML(base, s.changes(setting))
		if err != nil {
			return nil, err
		}
		c, err := sim.ParseConfig(text)
		if err != nil {
			return nil, err
		}
		if !seen[c] {
			seen[c], configs = true, append(configs, c)
		}
	}
	return configs, nil
}
