package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim/experiment"
)

const experimentLong = `Use chordd's protocol code to reproduce a figure or table from a research paper, and compare the results with the
published ones. By default, an experiment runs at the same scale as in the paper and may take hours. With --quick,
a smaller version runs in seconds.

Finished data points are saved, so an interrupted experiment resumes where it stopped. A finished experiment is not
run again unless you pass --fresh or chordsim itself has changed. The exit code is 9 if a result deviates from
its expected value by more than the experiment allows.

"chordsim experiment NAME --params" lists an experiment's parameters.`

type experimentFlags struct {
	results resultFlags
	quick   bool
	all     bool
	params  bool
	seed    uint64
	set     []string
}

func newExperiment(a *app) *cobra.Command {
	var f experimentFlags
	cmd := &cobra.Command{
		Use:   "experiment NAME... | --all",
		Short: "Reproduce a figure or table from a paper",
		Long:  experimentLong,
		Example: `  chordsim experiment path-length --quick
  chordsim experiment path-length --set nodes=1024,4096
  chordsim experiment churn-ton --params
  chordsim experiment --all --out docs/data`,
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			var names []string
			for _, e := range experiment.All() {
				names = append(names, cobra.CompletionWithDesc(e.Name, e.Title))
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := f.choose(args)
			if err != nil {
				return err
			}
			if f.params {
				return a.listParams(list, f.quick)
			}
			return a.experiments(cmd, list, f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.BoolVar(&f.quick, "quick", false, "use fewer nodes and runs, for a first look or a test")
	fl.Uint64Var(&f.seed, "seed", 1, "random seed; experiments with several runs use consecutive seeds")
	fl.StringArrayVar(&f.set, "set", nil, "set a parameter, as `NAME=VALUE` or NAME=VALUE,VALUE,...; repeatable")
	fl.BoolVar(&f.all, "all", false, "run all experiments in turn, each in its own subdirectory of --out")
	fl.BoolVar(&f.params, "params", false, "list the experiment's parameters and exit")
	f.results.add(cmd, defaultOut+"/NAME-SEED")
	return cmd
}

// choose returns the experiments of the command line.
func (f *experimentFlags) choose(names []string) ([]*experiment.Experiment, error) {
	all := experiment.All()
	switch {
	case f.all && len(names) > 0:
		return nil, cli.Usagef("experiment: give either experiment names or --all, not both")
	case f.all:
		return all, nil
	case len(names) == 0:
		return nil, cli.Usagef("experiment: give the name of an experiment, or --all").WithHint(`"chordsim list experiments" lists them.`)
	case len(names) > 1 && (f.results.out != "" || len(f.set) > 0):
		return nil, cli.Usagef("experiment: --out and --set cannot be used with more than one experiment name")
	}
	var known []string
	for _, e := range all {
		known = append(known, e.Name)
	}
	var list []*experiment.Experiment
	for _, name := range names {
		e := experiment.Find(name)
		if e == nil {
			return nil, unknown("experiment", name, known, "chordsim list experiments")
		}
		list = append(list, e)
	}
	return list, nil
}

func (a *app) listParams(list []*experiment.Experiment, quick bool) error {
	for _, e := range list {
		t := &experiment.Table{Name: e.Name, Title: e.Name + ": " + e.Title, Columns: []experiment.Column{
			{Name: "parameter", Doc: "name for --set"}, {Name: "value", Doc: "default value"}, {Name: "meaning", Doc: "description"},
		}}
		for _, s := range e.Defaults(quick).Settings() {
			t.Add(s.Name, s.Value, s.Doc)
		}
		if a.JSON() {
			r := &experiment.Report{Tables: []*experiment.Table{t}}
			if err := a.PrintJSON(r.JSON()[0]); err != nil {
				return err
			}
			continue
		}
		a.printTable(t)
	}
	return nil
}

// experiments runs one after the other. A figure that is not as demanded does not keep the others from running.
func (a *app) experiments(cmd *cobra.Command, list []*experiment.Experiment, f experimentFlags) error {
	var errs []error
	for _, e := range list {
		err := a.experiment(cmd, e, f)
		var missed *cli.Failure
		if err != nil && (!errors.As(err, &missed) || missed.Exit != cli.ExitUnhealthy) {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (a *app) experiment(cmd *cobra.Command, e *experiment.Experiment, f experimentFlags) error {
	p := e.Defaults(f.quick)
	p.Seed, p.Workers = f.seed, a.globals.workers
	for _, s := range f.set {
		name, value, ok := strings.Cut(s, "=")
		if !ok {
			return cli.Usagef("--set must have the form NAME=VALUE, but is %q", s)
		}
		var err error
		if p, err = p.With(name, value); err != nil {
			return cli.Usagef("--set: %v", err).WithHint("%q lists the parameters.", "chordsim experiment "+e.Name+" --params")
		}
	}
	m := a.describe(cmd, []string{e.Name}, experiment.Meta{
		Kind: experiment.KindExperiment, Name: e.Name, Title: e.Title, Source: e.Source, About: e.About, Seed: p.Seed, Settings: p.Settings(),
	})
	for _, s := range m.Settings {
		if s.Name == "matrix" && p.Text(s.Name) != "" {
			m.AddInputs(p.Text(s.Name))
		}
	}
	d, err := a.openDir(f.path(e, m), m, f.results.fresh)
	if err != nil {
		return err
	}
	if d.Complete {
		return a.earlier(m, d)
	}
	if p, err = d.Resumable(p); err != nil {
		return err
	}
	r, err := a.runExperiment(cmd.Context(), e, p)
	if r != nil || err == nil || errors.Is(err, context.Canceled) {
		if werr := d.Write(r, err == nil); werr != nil {
			return errors.Join(err, werr)
		}
	}
	if err != nil {
		return ended(fmt.Errorf("%s: %w", e.Name, err), d, "Run the same command to resume.")
	}
	if err := a.show(m, d, r, ""); err != nil {
		return err
	}
	return demanded(e.Name, d)
}

func (f *experimentFlags) path(e *experiment.Experiment, m experiment.Meta) string {
	if f.all && f.results.out != "" {
		return filepath.Join(f.results.out, e.Name)
	}
	name := fmt.Sprintf("%s-%d", e.Name, m.Seed)
	if f.quick {
		name += "-quick"
	}
	return f.results.dir(name, m, len(f.set) == 0)
}

func (a *app) runExperiment(ctx context.Context, e *experiment.Experiment, p experiment.Params) (*experiment.Report, error) {
	progress := &experiment.Progress{}
	bar := a.startProgress(e.Name, "events", func() cli.Gauge { return gaugeOf(progress) })
	defer bar.Stop()
	return e.Run(ctx, p, progress)
}
