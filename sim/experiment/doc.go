// Package experiment runs studies on top of package sim and writes their reports. The experiments use chordd's protocol
// code to reproduce figures and tables from the Chord papers and from later research.
//
// An [Experiment] declares its [Params] and returns a [Report]. Each parameter has one default for a full run and
// another for a quick run. A report contains series, figures, notes and tables. The tables compare measured values with
// published values, and give a [Verdict] on each comparison. [Dir.Write] saves a report as CSV, JSONL, PNG, SVG and a
// self-contained report.html. A [Sweep] runs one scenario over a grid of settings and seeds, and can be resumed and
// sharded.
//
//	lab.go, params.go        experiments and their parameters
//	report*.go, html.go      reports and result directories
//	plot*.go                 figures as PNG and SVG
//	stats.go                 means with confidence intervals, quantiles, counts
//	progress.go, points.go   independent runs in parallel, resumable after an interruption
//	sweep*.go                grids, shards and merging
//	registry.go              the list of experiments, each of which has its own file
//
// Terminal output and flags belong to cmd/chordsim. The files that this package writes depend only on the parameters,
// the seed and the code. The one exception is the scale experiment, which measures real speed and memory use.
package experiment
