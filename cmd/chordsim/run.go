package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
	"github.com/chordkv/chord/sim/replay"
)

const runLong = `Run a scenario. SCENARIO is a file or the name of a built-in scenario. Without SCENARIO, the command
simulates a ring of 1,000 nodes in which random nodes perform lookups. Each node checks its successor (stabilizes)
every 30 seconds, as in the Chord papers.

The same scenario and seed always give the same run; compare the printed checksums to confirm this. Ctrl-C stops the
run and writes the partial results.

A scenario can enable correctness checks, such as that every lookup returns the correct owner. The exit code is 9 if
one of these checks fails. Some checks run only under certain conditions, for example while no messages are being lost.
The exit code is also 9 if an enabled check never ran.

With --real, the command simulates the scenario with five seeds, plays the first of those runs on real chordd processes
on this machine, and compares the results. That takes at least as long as the scenario's duration. It uses the chordd
in the same directory as chordsim, or else the one on your PATH.

Flags and --set override fields of the scenario. The fields are documented at
` + scenarioDocs

type runFlags struct {
	results  resultFlags
	scenario scenarioFlags
	seed     uint64
	wire     bool
	record   bool
	raw      bool
	real     bool
	tls      bool
}

func newRun(a *app) *cobra.Command {
	var f runFlags
	cmd := &cobra.Command{
		Use:   "run [SCENARIO]",
		Short: "Run a scenario",
		Long:  runLong,
		Example: `  chordsim run first
  chordsim run first --record
  chordsim run side-by-side --real
  chordsim run my.yaml --seed 7
  chordsim run --nodes 1000000 --duration 60s
  chordsim run first --set churn[0].crashes=0.5
  chordsim run first --set checks.every=10s --set checks.ring=true`,
		ValidArgsFunction: completeScenarios,
		Args:              cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runScenario(cmd, args, f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.Uint64Var(&f.seed, "seed", 0, "random seed (default: the scenario's)")
	f.scenario.add(cmd, "override a scenario field, as `PATH=VALUE`, e.g. network.loss=0.01 or churn[0].joins=2; repeatable")
	fl.BoolVar(&f.wire, "wire", false, "encode and decode every message as protobuf, and also report the encoded size")
	fl.BoolVar(&f.record, "record", false, "also write replay.html, which plays the run in a browser")
	fl.BoolVar(&f.raw, "raw", false, "also write every operation, every membership event, and each server's traffic and positions as CSV")
	fl.BoolVar(&f.real, "real", false, "also play the run on real chordd processes, and compare the results")
	fl.BoolVar(&f.tls, "tls", false, "with --real, encrypt the real ring")
	f.results.add(cmd, defaultOut+"/NAME-SEED")
	return cmd
}

func (a *app) runScenario(cmd *cobra.Command, args []string, f runFlags) error {
	name := ""
	if len(args) > 0 {
		name = args[0]
	}
	s, err := readScenario(name)
	if err != nil {
		return err
	}
	s, changed, err := f.scenario.apply(cmd, s, name != "")
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("seed") {
		if s, err = experiment.With(s, "seed="+strconv.FormatUint(f.seed, 10)); err != nil {
			return err
		}
	}
	m := a.describe(cmd, args, runMeta(s, f.wire))
	switch {
	case f.real && (f.wire || f.record):
		return cli.Usagef("--real cannot be combined with --wire or --record")
	case f.real && f.raw:
		return cli.Usagef("--real cannot be combined with --raw")
	case f.real:
		return a.runReal(cmd.Context(), s, m, f, changed)
	case f.tls:
		return cli.Usagef("--tls needs --real, because the simulator does not model encryption")
	}
	d, err := a.openDir(f.results.dir(fmt.Sprintf("%s-%d", s.Name, s.Seed), m, !changed && !f.wire), m, f.results.fresh)
	if err != nil {
		return err
	}
	return a.runInto(cmd.Context(), d, s, f)
}

// runInto simulates a scenario, and writes and prints the results.
func (a *app) runInto(ctx context.Context, d *experiment.Dir, s sim.Scenario, f runFlags) (err error) {
	observer := sim.Observer{Prepare: f.prepare()}
	var recorder *replay.Recorder
	if f.record {
		recorder = replay.NewRecorder(s)
		observer = recorder.Observe(observer)
	}
	var raw *experiment.Raw
	if f.raw {
		if raw, err = d.OpenRaw(s); err != nil {
			return err
		}
		defer raw.Discard()
		observer = raw.Observe(observer)
	}
	res, failed := a.simulate(ctx, s, observer)
	if res == nil {
		return failed
	}
	if f.raw {
		if err := raw.Commit(res); err != nil {
			return errors.Join(failed, err)
		}
	}
	canceled := errors.Is(failed, context.Canceled)
	report := experiment.OfRun(res, failed)
	files := []experiment.File{{Name: "scenario.yaml", Data: s.YAML()}}
	if f.record {
		report.Replay = "replay.html"
		files = append(files, experiment.File{Name: report.Replay, Data: recorder.Page(res)})
	}
	if err := d.Write(report, !canceled, files...); err != nil {
		return errors.Join(failed, err)
	}
	if canceled {
		return ended(failed, d, "Run the same command to start over.")
	}
	if err := a.show(d.Meta(), d, report, fmt.Sprintf("%016x", res.Checksum)); err != nil {
		return err
	}
	return suggestRevive(res, failed)
}

// suggestRevive adds a hint to the error of a run that has not recovered because keys have no quorum.
func suggestRevive(res *sim.Result, failed error) error {
	lostQuorum := res.Violation != nil && res.Violation.Check == sim.CheckHeal && res.Keys.Unavailable > 0
	if failed == nil || !lostQuorum || res.Scenario.Revive {
		return failed
	}
	return explain(failed).WithHint("Servers that have crashed for good stay down. To restart those that a quorum needs, add --set revive=true.")
}

func (f *runFlags) prepare() func(*sim.Options) {
	if f.wire {
		return withWire(1)
	}
	return nil
}

func runMeta(s sim.Scenario, wire bool) experiment.Meta {
	m := experiment.Meta{Kind: experiment.KindRun, Name: s.Name, Title: "Run of " + s.Name, About: s.Description, Seed: s.Seed}
	m.Settings = []experiment.Setting{{Name: "scenario", Value: string(s.YAML()), Doc: "the scenario's fields that differ from the defaults"}}
	m.AddInputs(s.Files()...)
	if wire {
		m.Settings = append(m.Settings, experiment.Setting{Name: "wire", Value: "true", Doc: "every message was encoded and decoded as protobuf"})
	}
	return m
}

// simulate runs a scenario with a progress bar.
func (a *app) simulate(ctx context.Context, s sim.Scenario, observer sim.Observer) (*sim.Result, error) {
	a.spareHeap(s)
	progress := &experiment.Progress{}
	progress.Expect(1)
	at := progress.Begin(s.Name, 0)
	bar := a.startProgress(s.Name, "events", func() cli.Gauge { return gaugeOf(progress) })
	defer bar.Stop()
	return experiment.SimulateObserved(ctx, s, at, observer)
}
