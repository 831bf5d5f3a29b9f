package experiment

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chordkv/chord/sim"
)

// runsTable is the table of a sweep that has all of every run, in the order of the points.
const runsTable = "runs"

// Open opens the sweep's result directory, as OpenDir does. It also reuses the finished runs of earlier sweeps. An
// earlier sweep qualifies if it had the same scenario, input files and axes, and was run by the same build.
//
// If the result directory already holds a qualifying sweep with fewer seeds, Open extends that sweep. The trailing
// arguments name other directories from which to reuse runs. Those directories may cover any range of seeds.
func (s Sweep) Open(path string, m Meta, fresh bool, earlier ...string) (*Dir, error) {
	if fresh || m.Shard.Of > 0 {
		return OpenDir(path, m, fresh)
	}
	if err := s.extend(path, m); err != nil {
		return nil, err
	}
	d, err := OpenDir(path, m, false)
	if err != nil || d.Complete {
		return d, err
	}
	for _, from := range earlier {
		old, err := readParams(from)
		if err != nil || sameDir(from, path) || !old.sameGrid(m.json()) {
			continue // nothing to take over
		}
		known, err := s.known(from, old)
		if err != nil {
			return nil, err
		}
		for i, o := range known {
			if o != nil && s.copyRaw(path, from, i) != nil {
				known[i] = nil // the run is repeated, which reports an error if the problem is in this directory
			}
		}
		if err := d.keep(known); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// sameGrid reports whether two results are of one sweep, by one program, but for the seeds.
func (p paramsJSON) sameGrid(q paramsJSON) bool {
	return p.Kind == KindSweep && p.Shard == "" && p.withSeeds(q.Seed, setting(q, settingSeeds)).same(q) && p.sameCode(q) && p.changedInput(q) == ""
}

// withSeeds describes the same sweep over other seeds.
func (p paramsJSON) withSeeds(first uint64, seeds string) paramsJSON {
	p.Seed, p.Settings = first, slices.Clone(p.Settings)
	for i := range p.Settings {
		if p.Settings[i].Name == settingSeeds {
			p.Settings[i].Value = seeds
		}
	}
	return p
}

// extend makes a directory of the same sweep over fewer seeds one of this sweep, in which those are finished.
func (s Sweep) extend(path string, m Meta) error {
	old, err := readParams(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && (old.same(m.json()) || !old.sameGrid(m.json())) {
		return nil // OpenDir knows what to do
	}
	if err != nil {
		return err
	}
	before, err := sweepOf(old)
	if err != nil {
		return err
	}
	if all := seedsText(min(s.First, before.First), max(s.Last, before.Last)); all == seedsText(before.First, before.Last) {
		return fmt.Errorf("%s: %w: the earlier run covers seeds %s, which already include the requested seeds", path, ErrOther, all)
	} else if all != seedsText(s.First, s.Last) {
		return fmt.Errorf("%s: %w: the earlier run covers seeds %s; use --seeds %s to extend it", path, ErrOther, seedsText(before.First, before.Last), all)
	}
	known, err := s.known(path, old)
	if err != nil {
		return err
	}
	d := &Dir{Path: path, meta: m, files: old.Files}
	if err := d.clearPoints(); err != nil {
		return err
	}
	// Points are known by their number, which depends on the seeds. Whenever this ends, no number means another point:
	// those of a directory that says that it is complete are not looked at.
	if old.Complete {
		return errors.Join(d.keep(known), d.mark(false))
	}
	return errors.Join(d.mark(false), d.keep(known))
}

// keep stores finished points where Run finds them.
func (d *Dir) keep(points []*Outcome) error {
	p, err := d.Resumable(Params{})
	for i, o := range points {
		if o != nil && err == nil {
			err = p.store.save(pointName(sweepLabel, i), o)
		}
	}
	return err
}

// known returns those points of the sweep that an earlier one, over the same grid, has finished in a directory.
func (s Sweep) known(path string, old paramsJSON) ([]*Outcome, error) {
	before, err := sweepOf(old)
	if err != nil {
		return nil, err
	}
	finished, err := before.finished(path, old)
	if err != nil {
		return nil, err
	}
	points := make([]*Outcome, s.Points())
	for i, o := range finished {
		if at, ok := s.pointOf(before, i); ok {
			points[at] = o
		}
	}
	return points, nil
}

// pointOf returns the number of the point that another sweep over the same grid has as number i.
func (s Sweep) pointOf(other Sweep, i int) (int, bool) {
	seed := other.First + uint64(i%other.seeds())
	return i/other.seeds()*s.seeds() + int(seed-s.First), seed >= s.First && seed <= s.Last
}

// finished reads the points that there are in a directory of this sweep.
func (s Sweep) finished(path string, p paramsJSON) ([]*Outcome, error) {
	if p.Complete && p.Shard == "" {
		return s.readRuns(path)
	}
	store := &pointStore{filepath.Join(path, pointsDir)}
	points := make([]*Outcome, s.Points())
	for i := range points {
		var err error
		if points[i], err = keptPoint[Outcome](store, pointName(sweepLabel, i)); err != nil {
			return nil, err
		}
	}
	return points, nil
}

// readRuns reads the points of a finished sweep back from the table of its runs, which has everything but how many
// decimals people are shown.
func (s Sweep) readRuns(path string) ([]*Outcome, error) {
	columns, err := readSchema(path, runsTable)
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(filepath.Join(path, runsTable+".jsonl"))
	if err != nil {
		return nil, err
	}
	digits := make(map[string]int)
	for _, m := range MetricsOf(&sim.Result{}) {
		digits[m.Name] = m.Digits
	}
	var points []*Outcome
	for line := range bytes.Lines(text) {
		var cells map[string]any
		if err := json.Unmarshal(line, &cells); err != nil {
			return nil, fmt.Errorf("%s: %s.jsonl: line %d: %w", path, runsTable, len(points)+1, err)
		}
		o := &Outcome{}
		o.Checksum, _ = cells["checksum"].(string)
		o.Failed, _ = cells["check"].(string)
		o.Stopped, _ = cells["stopped"].(bool)
		list := func(column string) []string {
			if text, _ := cells[column].(string); text != "" {
				return strings.Split(text, listSeparator)
			}
			return nil
		}
		o.Gaps, o.Warnings = list("gaps"), list("warnings")
		for _, c := range columns[len(s.Axes)+1:] { // after the axes and the seed
			if slices.ContainsFunc(outcomeColumns, func(other Column) bool { return other.Name == c.Name }) {
				continue
			}
			metric, _, _ := strings.Cut(c.Name, ofClass)
			v := Value{Name: c.Name, Unit: c.Unit, Doc: c.Doc, Digits: digits[metric]}
			if x, ok := cells[c.Name].(float64); ok {
				v.Value = &x
			}
			o.Metrics = append(o.Metrics, v)
		}
		points = append(points, o)
	}
	if len(points) != s.Points() {
		return nil, fmt.Errorf("%s: %s.jsonl has %d runs, but should have %d", path, runsTable, len(points), s.Points())
	}
	return points, nil
}

// readSchema returns the columns of a file of a directory.
func readSchema(path, file string) ([]ColumnJSON, error) {
	data, err := os.ReadFile(filepath.Join(path, schemaFile))
	if err != nil {
		return nil, err
	}
	var files []schemaJSON
	if err := json.Unmarshal(data, &files); err != nil {
		return nil, fmt.Errorf("%s: %s: %w", path, schemaFile, err)
	}
	for _, f := range files {
		if f.File == file && len(f.Columns) > 2 {
			return f.Columns, nil
		}
	}
	return nil, fmt.Errorf("%s: %s does not describe %s", path, schemaFile, file)
}
