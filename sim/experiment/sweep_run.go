package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/chordkv/chord/sim"
)

// Outcome is the result of one run (point) of a sweep.
type Outcome struct {
	Metrics []Value
	// Failed is empty if all correctness checks (sim.Checks) passed. Otherwise it describes a check that either failed,
	// or was enabled but almost never got to verify anything. If a check failed, the metrics cover the run only up to
	// the failure.
	Failed   string `json:",omitempty"`
	Checksum string // hash of all steps

	Stopped  bool     `json:",omitempty"` // a check ended the run before its duration, so the means exclude it
	Gaps     []string `json:",omitempty"` // see Report.Gaps
	Warnings []string `json:",omitempty"` // see sim.Scenario.Warnings
}

// Value is the value of one metric in the result of a run; see [Outcome].
type Value struct {
	Name   string
	Unit   string `json:",omitempty"`
	Doc    string
	Digits int      `json:",omitempty"`
	Value  *float64 `json:",omitempty"` // nil if the run has no such value
}

// Values converts metrics to a form that can be saved as JSON.
func Values(metrics []Metric) []Value {
	out := make([]Value, len(metrics))
	for i, m := range metrics {
		out[i] = Value{Name: m.Name, Unit: m.Unit, Doc: m.Doc, Digits: m.Digits}
		if finite(m.Value) != nil {
			out[i].Value = &m.Value
		}
	}
	return out
}

// Shard is the part of a sweep that one machine runs. Runs are assigned to shards round-robin: run i belongs to shard s
// if i % s.Of == s.Index, where s.Of is the total number of shards. The zero Shard is the whole sweep.
type Shard struct {
	Index, Of int
}

// ParseShard parses a shard in the form "I/N", where N is the number of shards and I is the shard's index, from 0 to
// N-1.
func ParseShard(text string) (Shard, error) {
	i, n, ok := strings.Cut(text, "/")
	index, err1 := strconv.Atoi(i)
	of, err2 := strconv.Atoi(n)
	if !ok || err1 != nil || err2 != nil || of < 1 || of > maxPoints || index < 0 || index >= of {
		return Shard{}, fmt.Errorf("%q must have the form I/N, where N is the number of shards and I is an index from 0 to N-1", text)
	}
	return Shard{index, of}, nil
}

// String returns the shard's index and the number of shards in the form "I/N". It returns "" for the whole sweep.
func (s Shard) String() string {
	if s.Of == 0 {
		return ""
	}
	return fmt.Sprintf("%d/%d", s.Index, s.Of)
}

// DirName returns the name of the shard's subdirectory.
func (s Shard) DirName() string { return fmt.Sprintf("shard-%05d-of-%05d", s.Index, s.Of) }

// points returns the points of the shard.
func (s Shard) points(of int) []int {
	var list []int
	for i := s.Index; i < of; i += max(1, s.Of) {
		list = append(list, i)
	}
	return list
}

// sweepLabel names the points of a sweep on disk.
const sweepLabel = "point"

// Run executes the sweep, using the given number of parallel workers. It saves each finished run in dir, and skips runs
// that are already saved there. If ctx ends, Run returns ctx's error, and a later call resumes the sweep. The last
// argument is an optional function that may modify the simulator's options before each run.
//
// If dir belongs to a shard, Run executes only that shard's runs and returns a nil report. Use Merge to build the
// report from all shards.
func (s Sweep) Run(ctx context.Context, dir *Dir, workers int, progress *Progress, prepare func(*sim.Options)) (*Report, error) {
	p, err := dir.Resumable(Params{Workers: workers})
	if err != nil {
		return nil, err
	}
	n, shard := s.Points(), dir.meta.Shard
	results, err := somePoints(ctx, p, progress, sweepLabel, n, shard.points(n), func(ctx context.Context, i int, at *Point) (Outcome, error) {
		return s.runPoint(ctx, dir, i, at, prepare)
	})
	complete := err == nil
	if shard.Of > 0 {
		return nil, errors.Join(err, dir.mark(complete))
	}
	report, reportErr := s.report(results, s.Base.YAML())
	if reportErr == nil {
		reportErr = dir.Write(report, complete, s.scenarioFile())
	}
	return report, errors.Join(err, reportErr)
}

// scenarioFile is the scenario that was swept.
func (s Sweep) scenarioFile() File { return File{"scenario.yaml", s.Base.YAML()} }

// runPoint runs one point. What a check finds is part of the outcome; errors are of what could not be run, and of ctx.
func (s Sweep) runPoint(ctx context.Context, dir *Dir, point int, at *Point, prepare func(*sim.Options)) (Outcome, error) {
	sc, err := s.Scenario(point)
	if err != nil {
		return Outcome{}, err
	}
	observer := sim.Observer{Prepare: prepare}
	var raw *Raw
	if s.Raw {
		own := &Dir{Path: filepath.Join(dir.Path, s.rawDir(point))}
		if err := os.MkdirAll(own.Path, 0o755); err != nil {
			return Outcome{}, err
		}
		if raw, err = own.OpenRaw(sc); err != nil {
			return Outcome{}, err
		}
		defer raw.Discard()
		observer = raw.Observe(observer)
	}
	res, err := SimulateObserved(ctx, sc, at, observer)
	if ctx.Err() != nil {
		return Outcome{}, context.Cause(ctx)
	}
	if res == nil {
		return Outcome{}, err
	}
	if s.Raw {
		if err := raw.Commit(res); err != nil {
			return Outcome{}, err
		}
	}
	o := Outcome{Metrics: Values(MetricsOf(res)), Checksum: fmt.Sprintf("%016x", res.Checksum)}
	o.Stopped, o.Gaps, o.Warnings = res.End < sc.Duration, gapsOf(res), sc.Warnings()
	if err != nil {
		o.Failed = err.Error()
	}
	return o, nil
}
