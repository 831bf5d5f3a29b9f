package experiment

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// Errors from opening a result directory. In both cases the directory is left unchanged.
var (
	// ErrForeign means that the output directory contains files that this package did not write. Choose another
	// directory.
	ErrForeign = errors.New("not a result directory")
	// ErrOther means that the output directory already contains the results of a different run. Choose another
	// directory, or replace those results by passing true as the last argument of OpenDir.
	ErrOther = errors.New("the directory holds the results of another run")
)

// Meta records how results were produced, so that they can be reproduced. It contains no host name or timestamp.
type Meta struct {
	Kind     string    // one of the Kind constants
	Name     string    // name of the experiment or scenario
	Title    string    // one line
	Source   string    // the paper; may be empty
	About    string    // paragraphs; may be empty
	Command  []string  // the command line that reproduces the results
	Seed     uint64    // the random seed
	Settings []Setting // everything else that the result depends on
	Version  string    // program version
	Commit   string    // identifies the exact code
	Go       string    // Go version
	Shard    Shard     // the shard of a sweep; zero for a whole sweep

	inputs []inputJSON // see AddInputs
}

// The kinds of results.
const (
	KindExperiment = "experiment"
	KindRun        = "run"
	KindSweep      = "sweep"
	KindRehearsal  = "rehearsal"
)

// paramsFile is the name of the file that marks a directory as ours.
const paramsFile = "params.json"

// schemaFile explains every column of all files.
const schemaFile = "schema.json"

// pointsDir is the subdirectory for the finished points of a run that is under way.
const pointsDir = "points"

// paramsJSON is params.json.
type paramsJSON struct {
	MadeBy   string        `json:"made_by"`
	Kind     string        `json:"kind"`
	Name     string        `json:"name"`
	Command  []string      `json:"command"`
	Seed     uint64        `json:"seed"`
	Settings []settingJSON `json:"settings"`
	Inputs   []inputJSON   `json:"inputs,omitempty"`
	Version  string        `json:"version"`
	Commit   string        `json:"commit"`
	Go       string        `json:"go"`
	Shard    string        `json:"shard,omitempty"`
	Complete bool          `json:"complete"`
	// Shortfall is Report.Shortfall, for who finds the results finished.
	Shortfall string   `json:"shortfall,omitempty"`
	Files     []string `json:"files"` // all that were written beside this one
}

type settingJSON struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

const madeBy = "chordsim"

func (m Meta) json() paramsJSON {
	p := paramsJSON{
		MadeBy: madeBy, Kind: m.Kind, Name: m.Name, Command: m.Command, Seed: m.Seed, Version: m.Version, Commit: m.Commit, Go: m.Go,
		Shard: m.Shard.String(), Settings: []settingJSON{}, Files: []string{}, Inputs: m.inputs,
	}
	for _, s := range m.Settings {
		p.Settings = append(p.Settings, settingJSON{s.Name, s.Value})
	}
	return p
}

// same reports whether two directories hold results of the same run, whatever the words of the command and the code.
func (p paramsJSON) same(q paramsJSON) bool {
	return p.Kind == q.Kind && p.Name == q.Name && p.Seed == q.Seed && p.Shard == q.Shard && slices.Equal(p.Settings, q.Settings)
}

// sameCode reports whether two results were made by the same program.
func (p paramsJSON) sameCode(q paramsJSON) bool {
	return p.Version == q.Version && p.Commit == q.Commit && p.Go == q.Go
}

// Dir is a directory that holds the results of one run.
type Dir struct {
	// Path is the directory's path.
	Path string
	// Complete reports whether the directory already holds the results of a finished run that used the same settings
	// and code as the current run.
	Complete bool
	// Outdated is set if OpenDir discarded earlier results because the code has changed since they were produced. It
	// holds the commit that produced those results.
	Outdated string
	// ChangedInput is set if OpenDir discarded earlier results because this input file has changed.
	ChangedInput string
	// Shortfall summarizes the failures in the saved report; see Report.Shortfall.
	Shortfall string

	meta     Meta
	files    []string   // of the earlier run
	streamed []datafile // files that Raw has written; they have no rows in memory
}

// OpenDir creates or reopens a result directory. The second argument describes the new run. If the last argument is
// true, OpenDir discards any earlier results. Otherwise OpenDir compares the new run's description with the description
// that the earlier run saved.
//
// If the settings and the code are the same, OpenDir keeps the results, so that an interrupted run can resume. If only
// the code or an input file differs, OpenDir discards the results. If the settings differ, it returns ErrOther.
//
// If the directory contains files but was not created by OpenDir, OpenDir returns ErrForeign and changes nothing.
func OpenDir(path string, meta Meta, fresh bool) (*Dir, error) {
	d := &Dir{Path: path, meta: meta}
	old, err := readParams(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := refuseForeign(path); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	case !fresh && !old.same(meta.json()):
		return nil, fmt.Errorf("%s: %w: %s", path, ErrOther, difference(old, meta.json()))
	case !fresh && old.sameCode(meta.json()) && old.changedInput(meta.json()) == "":
		d.Complete, d.Shortfall, d.files = old.Complete, old.Shortfall, old.Files
		return d, nil
	default:
		if !fresh && old.sameCode(meta.json()) {
			d.ChangedInput = old.changedInput(meta.json())
		} else if !fresh {
			d.Outdated = old.Commit
		}
		d.files = old.Files
		if err := d.clear(); err != nil {
			return nil, err
		}
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return nil, err
	}
	return d, d.mark(false)
}

// Meta returns the description of the directory's results.
func (d *Dir) Meta() Meta { return d.meta }

// difference says in what another run's results differ, the first thing.
func difference(old, now paramsJSON) string {
	switch {
	case old.Kind != now.Kind || old.Name != now.Name:
		return fmt.Sprintf("that run is the %s %s, not the %s %s", old.Kind, old.Name, now.Kind, now.Name)
	case old.Seed != now.Seed:
		return fmt.Sprintf("that run has seed %d, not %d", old.Seed, now.Seed)
	case old.Shard != now.Shard:
		return fmt.Sprintf("that run is shard %q, not %q", old.Shard, now.Shard)
	}
	for i, s := range now.Settings {
		if i >= len(old.Settings) || old.Settings[i] != s {
			return fmt.Sprintf("the setting %q of that run is different", s.Name)
		}
	}
	return "that run has more settings"
}

func readParams(path string) (paramsJSON, error) {
	data, err := os.ReadFile(filepath.Join(path, paramsFile))
	if err != nil {
		return paramsJSON{}, err
	}
	var p paramsJSON
	if err := json.Unmarshal(data, &p); err != nil || p.MadeBy != madeBy {
		return paramsJSON{}, fmt.Errorf("%s: %w: its %s was not written by chordsim", path, ErrForeign, paramsFile)
	}
	return p, nil
}

// refuseForeign returns nil if there is nothing at path, or an empty directory.
func refuseForeign(path string) error {
	entries, err := os.ReadDir(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(entries) > 0:
		return fmt.Errorf("%s: %w: it contains %s", path, ErrForeign, entries[0].Name())
	}
	return nil
}

// clear removes what the earlier run wrote and nothing else.
func (d *Dir) clear() error {
	if err := errors.Join(d.clearPoints(), d.clearRaw()); err != nil {
		return err
	}
	return d.clearStale(nil)
}

func (d *Dir) clearPoints() error { return os.RemoveAll(filepath.Join(d.Path, pointsDir)) }

// clearStale removes the files of the earlier run but for those that are about to be replaced.
func (d *Dir) clearStale(replaced []string) error {
	for _, name := range d.files {
		if slices.Contains(replaced, name) {
			continue
		}
		if !filepath.IsLocal(name) {
			return fmt.Errorf("%s: %w: its %s lists %q", d.Path, ErrForeign, paramsFile, name)
		}
		if err := os.Remove(filepath.Join(d.Path, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	d.files = nil
	return nil
}

// Resumable returns a copy of p that is tied to the directory. When given that copy, [Points] saves each finished
// simulation in the directory, and reuses simulations saved by an interrupted run.
func (d *Dir) Resumable(p Params) (Params, error) {
	p.store = &pointStore{filepath.Join(d.Path, pointsDir)}
	return p, os.MkdirAll(p.store.dir, 0o755)
}
