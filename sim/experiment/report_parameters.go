package experiment

import (
	"slices"
	"strings"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// addParameters lists the protocol parameters that were in effect. If the runs of a report differ in a parameter, its
// row lists every value. The terminal and the page show the values that differ from the defaults.
func addParameters(r *Report, configs ...node.Config) {
	t := r.AddTable("parameters", "Protocol parameters",
		Column{Name: "parameter", Of: Given, Doc: "field in the section \"node\" of a scenario"},
		Column{Name: "value", Doc: "the value in effect; several values if the runs differ"},
		Column{Name: "default", Doc: "the value in a scenario without a preset; chordd has other defaults for finger-candidates and grace"},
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
	for i, p := range all {
		value := strings.Join(values[i], ", ")
		t.Add(p.Name, value, p.Default)
		if value != p.Default {
			t.brief.Add(p.Name, value, p.Default)
		}
	}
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
