package experiment

import "context"

// Experiment is a named, reproducible study.
type Experiment struct {
	Name   string // name on the command line: lower-case words with hyphens
	Title  string // one line that says what is measured
	Source string // the paper and its figure or table; empty or "none" if there is no paper
	About  string // setup, method and differences from the paper; blank lines separate paragraphs

	Params []Param // all parameters, in report order

	// Run executes the experiment. If ctx ends, Run returns ctx's error and a partial report, which may be nil. Any other
	// error means that the experiment could not run. A result that disagrees with the paper is not an error; such a result
	// appears in the report as a failed Verdict. The *Progress may be nil.
	Run func(ctx context.Context, p Params, progress *Progress) (*Report, error)
}

// Defaults returns the experiment's default parameters, with seed 1. If quick is true, it returns the values for a
// small run that finishes in seconds. Otherwise it returns the values for a full run.
func (e *Experiment) Defaults(quick bool) Params {
	p := Params{Seed: 1, Quick: quick, Workers: 1, declared: e.Params, values: make([]any, len(e.Params))}
	for i, d := range e.Params {
		p.values[i] = d.Full
		if quick {
			p.values[i] = d.Quick
		}
		checkKind(d.Name, p.values[i])
	}
	return p
}
