package sim

import (
	"reflect"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// Problem is one error in a scenario.
type Problem struct {
	Path    string // the field, for example churn[0].on.mean; empty for the whole scenario
	Message string
	Line    int // starts at 1; 0 if the scenario was not read from a file
	Column  int
}

// ScenarioError lists all the problems of an invalid scenario.
type ScenarioError struct {
	File     string // empty if the scenario was not read from a file
	Problems []Problem
	text     []byte
}

// Error formats each problem like a compiler error: file:line:column, the message, and an excerpt of the file.
func (e *ScenarioError) Error() string {
	all := &yamlfile.Error{File: e.File, Text: e.text}
	for _, p := range e.Problems {
		all.Problems = append(all.Problems, yamlfile.Problem(p))
	}
	return all.Error()
}

// ignoredSettings are fields of node.Config that have no effect. Scenarios may still set them, but errors do not
// suggest them.
var ignoredSettings = []string{"pin-time", "serve-minority", "catch-up"}

var scenarioFormat = yamlfile.Format{
	Empty:    "the scenario is empty; it must have at least one field, such as nodes: 100",
	Unlisted: ignoredSettings,
	Prose:    []string{"description"},
	Words:    map[string]float64{"absent: steady": AbsentSteady},
	Examples: map[reflect.Type]string{reflect.TypeFor[LatencySpec](): "model: internet"},
}

// problemsOf returns the problems that decoding has found.
func problemsOf(decoded *yamlfile.Result) (problems []Problem) {
	for _, p := range decoded.Problems {
		problems = append(problems, Problem(p))
	}
	return problems
}
