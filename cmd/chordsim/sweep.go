package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

const sweepLong = `Run a scenario with every combination of the values given by --set, once per seed, in parallel. The report
shows the means over the seeds with 95% confidence intervals. The first --set with several numbers becomes the x-axis of
the plots, and the other fields select the curves.

Finished runs are saved. To resume after an interruption, run the same command again. If you widen the --seeds
range of a sweep without --shard, only the new seeds are run.

To split a sweep across N machines, run it with --shard I/N on each machine, then combine the results with "chordsim
merge". Each shard writes to its own subdirectory of --out.

The exit code is 9 if a correctness check fails in any run. It is also 9 if a run never performs one of its checks
because the preconditions of that check are never met.`

type sweepFlags struct {
	results  resultFlags
	scenario scenarioFlags
	seeds    string
	shard    string
	raw      bool
}

func newSweep(a *app) *cobra.Command {
	var f sweepFlags
	cmd := &cobra.Command{
		Use:   "sweep [SCENARIO] --set PATH=A,B,...",
		Short: "Run a scenario over a grid of settings and seeds",
		Long:  sweepLong,
		Example: `  # Frequent stabilization costs traffic, but fewer lookups fail under churn:
  chordsim sweep paper --set 'churn[0].crashes=0.02,0.05,0.1,0.2' \
    --set node.stabilize-interval=10s,30s,60s --seeds 1..10

  chordsim sweep --set nodes=100,1000,10000 --seeds 1..5
  chordsim sweep first --set network.loss=0,0.01 --set node.successors=4,16
  chordsim sweep my.yaml --seeds 1..20 --shard 0/4 --out /data/parts`,
		ValidArgsFunction: completeScenarios,
		Args:              cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.sweep(cmd, args, f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.StringVar(&f.seeds, "seeds", "1..3", "seeds to run for each combination, as `FIRST..LAST`")
	fl.StringVar(&f.shard, "shard", "", "run only shard `I/N` of the sweep, with I from 0 to N-1")
	fl.BoolVar(&f.raw, "raw", false, "also write the files of \"run --raw\" for each run; raw.csv lists their directories")
	f.scenario.add(cmd, "a scenario field and the values to try, as `PATH=A,B,...`; repeat the flag to vary several fields")
	f.results.add(cmd, defaultOut+"/sweep-NAME")
	return cmd
}

func (a *app) sweep(cmd *cobra.Command, args []string, f sweepFlags) error {
	s, usual, err := f.plan(cmd, args)
	if err != nil {
		return err
	}
	m := a.describe(cmd, args, s.Meta())
	if f.shard != "" {
		if m.Shard, err = experiment.ParseShard(f.shard); err != nil {
			return cli.Usagef("--shard %v", err)
		}
	}
	path := f.results.dir("sweep-"+s.Base.Name, m, usual)
	if m.Shard.Of > 0 {
		if f.results.out == "" {
			path += ".shards"
		}
		path = filepath.Join(path, m.Shard.DirName())
	}
	d, err := a.opened(s.Open(path, m, f.results.fresh, f.earlier(s.Base.Name)...))
	if err != nil {
		return err
	}
	if d.Complete {
		return a.earlier(m, d)
	}
	var scenarios []sim.Scenario
	for i := 0; i < s.Points(); i += int(s.Last-s.First) + 1 {
		scenario, err := s.Scenario(i)
		if err != nil {
			return err
		}
		scenarios = append(scenarios, scenario)
	}
	a.noteCut(scenarios...)
	progress := &experiment.Progress{}
	bar := a.startProgress("sweep", "events", func() cli.Gauge { return gaugeOf(progress) })
	report, err := s.Run(cmd.Context(), d, a.globals.workers, progress, nil)
	bar.Stop()
	if err != nil {
		return ended(fmt.Errorf("sweep: %w", err), d, "Run the same command to resume.")
	}
	if m.Shard.Of > 0 {
		return a.showShard(m, d)
	}
	if err := a.show(m, d, report, ""); err != nil {
		return err
	}
	return demanded(s.Base.Name, d)
}

// earlier returns where sweeps of a scenario have left their results, if nobody has said where.
func (f *sweepFlags) earlier(name string) (dirs []string) {
	if f.results.out != "" {
		return nil
	}
	entries, err := os.ReadDir(defaultOut)
	if err != nil {
		return nil // there is none
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "sweep-"+pathElement(name)) {
			dirs = append(dirs, filepath.Join(defaultOut, e.Name()))
		}
	}
	return dirs
}

// plan makes the grid of the command line. usual says that nothing but the scenario decides it.
func (f *sweepFlags) plan(cmd *cobra.Command, args []string) (s experiment.Sweep, usual bool, err error) {
	name := ""
	if len(args) > 0 {
		name = args[0]
	}
	if s.Base, err = readScenario(name); err != nil {
		return s, false, err
	}
	for _, text := range f.scenario.set {
		axis, err := experiment.ParseSweeping(text)
		if err != nil {
			return s, false, cli.Usagef("--set %v", err)
		}
		s.Axes = append(s.Axes, axis)
	}
	f.scenario.set = nil
	changed := false
	if s.Base, changed, err = f.scenario.apply(cmd, s.Base, name != ""); err != nil {
		return s, false, err
	}
	if s.First, s.Last, err = experiment.ParseSeeds(f.seeds); err != nil {
		return s, false, cli.Usagef("--seeds %v", err)
	}
	s.Raw = f.raw
	return s, !changed && !f.raw && len(s.Axes) == 0, s.Validate()
}

// showShard says what to do with a shard.
func (a *app) showShard(m experiment.Meta, d *experiment.Dir) error {
	if a.JSON() {
		return a.PrintJSON(resultJSON{Kind: m.Kind, Name: m.Name, Seed: m.Seed, Dir: d.Path, Complete: true, Tables: []experiment.TableJSON{}})
	}
	a.Printf("shard %s is finished: %s\nwhen all shards are finished, merge them with\n  chordsim merge %s\n", m.Shard, d.Path, filepath.Dir(d.Path))
	return nil
}
