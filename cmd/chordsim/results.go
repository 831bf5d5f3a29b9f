package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim/experiment"
)

// resultFlags say where results go.
type resultFlags struct {
	out   string
	fresh bool
}

// defaultOut is where results go without --out.
const defaultOut = "chordsim-out"

func (f *resultFlags) add(cmd *cobra.Command, what string) {
	fl := cmd.Flags()
	fl.StringVar(&f.out, "out", "", "`directory` for the results (default: "+what+")")
	fl.BoolVar(&f.fresh, "fresh", false, "start over, replacing earlier results in the directory")
	if err := cmd.MarkFlagDirname("out"); err != nil {
		panic(err) // no such flag
	}
}

// dir returns the directory for results of this name. Where they depend on more than that, because something is set
// otherwise than usual, a hash of the settings tells them apart.
func (f *resultFlags) dir(name string, m experiment.Meta, usual bool) string {
	name = pathElement(name)
	switch {
	case f.out != "":
		return f.out
	case usual:
		return filepath.Join(defaultOut, name)
	}
	text, err := json.Marshal(m.Settings)
	if err != nil {
		panic(err) // of strings
	}
	hash := sha256.Sum256(text)
	return filepath.Join(defaultOut, name+"-"+hex.EncodeToString(hash[:3]))
}

var notInPathElement = regexp.MustCompile(`[/\\:[:cntrl:]]`)

// pathElement replaces the characters with which a scenario's name could lead into another directory. Callers add a
// prefix or suffix, so the result is never "..".
func pathElement(name string) string { return notInPathElement.ReplaceAllString(name, "-") }

// notResult are the flags on which results do not depend: they are left out of the command that makes them again.
var notResult = []string{
	"out", "fresh", "workers", "shard", "all", "output", "quiet", "no-color", "no-progress", "cpuprofile", "memprofile",
}

// describe completes what is known about results by what the command and the program know.
func (a *app) describe(cmd *cobra.Command, words []string, m experiment.Meta) experiment.Meta {
	m.Command = append([]string{"chordsim", cmd.Name()}, words...)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { // Visit would keep the order of the command line
		if !f.Changed || slices.Contains(notResult, f.Name) {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, v := range values {
			if f.Value.Type() == "bool" && v == "true" {
				m.Command = append(m.Command, "--"+f.Name)
			} else {
				m.Command = append(m.Command, "--"+f.Name, v)
			}
		}
	})
	m.Version, m.Commit, m.Go = a.build.Version, a.build.Commit, a.build.Go
	return m
}

// openDir opens the directory for results.
func (a *app) openDir(path string, m experiment.Meta, fresh bool) (*experiment.Dir, error) {
	return a.opened(experiment.OpenDir(path, m, fresh))
}

// opened says what has become of an earlier run.
func (a *app) opened(d *experiment.Dir, err error) (*experiment.Dir, error) {
	if err == nil && d.Outdated != "" {
		a.Note("%s: the existing results were produced by a different build (commit %s); starting over", d.Path, d.Outdated)
	}
	if err == nil && d.ChangedInput != "" {
		a.Note("%s: the file %s has changed since the existing results were produced; starting over", d.Path, d.ChangedInput)
	}
	return d, err
}

// resultJSON is what a command with results prints with -o json.
type resultJSON struct {
	Kind     string                 `json:"kind"`
	Name     string                 `json:"name"`
	Seed     uint64                 `json:"seed"`
	Dir      string                 `json:"dir"`
	Complete bool                   `json:"complete"`
	Earlier  bool                   `json:"earlier,omitempty"` // finished by an earlier run; nothing was run
	Headline string                 `json:"headline,omitempty"`
	Summary  string                 `json:"summary,omitempty"`
	OK       int                    `json:"ok"`     // comparisons as demanded
	Missed   int                    `json:"missed"` // comparisons not as demanded
	Checksum string                 `json:"checksum,omitempty"`
	Tables   []experiment.TableJSON `json:"tables"`
	Notes    []string               `json:"notes,omitempty"`
	Gaps     []string               `json:"gaps,omitempty"`
}

// show prints a report and says where the rest is.
func (a *app) show(m experiment.Meta, d *experiment.Dir, r *experiment.Report, checksum string) error {
	if r == nil {
		r = &experiment.Report{}
	}
	if a.JSON() {
		ok, missed := r.Verdicts()
		return a.PrintJSON(resultJSON{
			Kind: m.Kind, Name: m.Name, Seed: m.Seed, Dir: d.Path, Complete: d.Complete, Headline: r.Headline, Summary: r.Summary, OK: ok, Missed: missed,
			Checksum: checksum, Tables: r.JSON(), Notes: r.Notes, Gaps: r.Gaps,
		})
	}
	if a.Quiet {
		a.printWarnings(r)
	}
	a.printReport(r)
	a.Printf("\n%s\n", filepath.Join(d.Path, "report.html"))
	if r.Replay != "" {
		a.Printf("%s\n", filepath.Join(d.Path, r.Replay))
	}
	return nil
}

// printWarnings writes a report's gaps and warnings to stderr. --quiet does not hide them, because they say that the
// results may not measure what the scenario asked for.
func (a *app) printWarnings(r *experiment.Report) {
	if n := len(r.Gaps); n > 0 {
		more := ""
		if n > 1 { // a sweep can have a gap in each run
			more = fmt.Sprintf("; and %d more", n-1)
		}
		fmt.Fprintf(a.ErrPage(), "Warning: the events differ from the scenario: %s%s.\n", r.Gaps[0], more)
	}
	for _, note := range r.Notes {
		if isWarning(note) {
			fmt.Fprintln(a.ErrPage(), note)
		}
	}
}

// earlier says that there is nothing to do.
func (a *app) earlier(m experiment.Meta, d *experiment.Dir) error {
	if a.JSON() {
		r := resultJSON{Kind: m.Kind, Name: m.Name, Seed: m.Seed, Dir: d.Path, Complete: true, Earlier: true, Tables: []experiment.TableJSON{}}
		if err := a.PrintJSON(r); err != nil {
			return err
		}
		return demanded(m.Name, d)
	}
	a.Printf("%s: already finished; use --fresh to run it again\n%s\n", m.Name, filepath.Join(d.Path, "report.html"))
	return demanded(m.Name, d)
}

// ended words the end of a command whose directory has been written: an interruption says what is there.
func ended(err error, d *experiment.Dir, hint string) error {
	if !errors.Is(err, context.Canceled) {
		return err
	}
	return &interrupted{left: "partial results are in " + d.Path, hint: hint}
}

// demanded is the error of results that are not as they have to be, whether they were made now or by an earlier run.
func demanded(name string, d *experiment.Dir) error {
	if d.Shortfall == "" {
		return nil
	}
	return &cli.Failure{
		Exit: cli.ExitUnhealthy, Code: "NOT_AS_DEMANDED", Message: name + ": " + d.Shortfall, Hint: "The tables show which results failed, and by how much.",
	}
}
