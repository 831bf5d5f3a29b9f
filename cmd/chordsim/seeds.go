package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

const seedsLong = `Run a scenario with many random seeds, in parallel, and report each seed whose run fails a correctness check. The
default SCENARIO is standard-faults: 50 servers handle puts and gets during crashes, restarts, message loss and
partitions.

The first seed is random unless you set --first. Each failure is saved as a scenario file, so that you can reproduce
it with "chordsim replay FILE". The first failure is also shrunk to a shorter scenario with fewer nodes and faults
that fails the same check. The exit code is 9 if a seed fails, or if a check never ran with any seed because its
preconditions were never met.`

// standardScenario is what seeds runs without SCENARIO.
const standardScenario = "standard-faults"

// verifyUsage explains --verify-wire.
const verifyUsage = "`fraction` of messages (0 to 1) that are encoded and decoded as protobuf, to test the wire format"

type seedsFlags struct {
	scenario scenarioFlags
	count    int
	first    uint64
	most     int
	verify   float64
	shrink   int
	swarm    bool
	out      string
}

func newSeeds(a *app) *cobra.Command {
	var f seedsFlags
	cmd := &cobra.Command{
		Use:   "seeds [SCENARIO]",
		Short: "Search for a random seed that exposes a bug",
		Long:  seedsLong,
		Example: `  chordsim seeds --count 1000
  chordsim seeds my.yaml --first 1 --count 20 --swarm
  chordsim seeds --count 100 --verify-wire 0.1`,
		ValidArgsFunction: completeScenarios,
		Args:              cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := f.plan(cmd, args)
			if err != nil {
				return err
			}
			if !cmd.Flags().Changed("first") {
				f.first = uint64(a.randomSeed())
			}
			a.noteCut(s)
			return a.seeds(cmd.Context(), s, f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.IntVar(&f.count, "count", 100, "number of seeds to run")
	fl.Uint64Var(&f.first, "first", 0, "seed of the first run; later runs count up from it (default: random)")
	fl.IntVar(&f.most, "most", 3, "stop after this many seeds have failed")
	fl.BoolVar(&f.swarm, "swarm", false, "run a random variation of the scenario for each seed: vary the ring size and the rates of churn, faults and operations, and omit some of the churn and faults")
	fl.Float64Var(&f.verify, "verify-wire", 0, verifyUsage)
	fl.IntVar(&f.shrink, "shrink", 200, "maximum number of `runs` spent shrinking the first failing scenario; 0 disables shrinking")
	f.scenario.add(cmd, "override a scenario field, as `PATH=VALUE`, e.g. network.loss=0.01 or churn[0].joins=2; repeatable")
	fl.StringVar(&f.out, "out", defaultOut, "`directory` in which a scenario file is saved for each failing seed")
	return cmd
}

// plan validates the flags and returns the scenario.
func (f *seedsFlags) plan(cmd *cobra.Command, args []string) (sim.Scenario, error) {
	switch {
	case f.count < 1:
		return sim.Scenario{}, cli.Usagef("--count must be at least 1, but is %d", f.count)
	case f.shrink < 0:
		return sim.Scenario{}, cli.Usagef("--shrink must not be negative, but is %d", f.shrink)
	case f.most < 1:
		return sim.Scenario{}, cli.Usagef("--most must be at least 1, but is %d", f.most)
	case !(f.verify >= 0 && f.verify <= 1):
		return sim.Scenario{}, cli.Usagef("--verify-wire must be between 0 and 1, but is %v", f.verify)
	}
	name := standardScenario
	if len(args) > 0 {
		name = args[0]
	}
	s, err := readScenario(name)
	if err != nil {
		return s, err
	}
	s, _, err = f.scenario.apply(cmd, s, true)
	return s, err
}

func (a *app) seeds(ctx context.Context, s sim.Scenario, f seedsFlags) error {
	progress, found := &experiment.Progress{}, &findings{most: f.most, faults: map[string]int{}}
	bar := a.startProgress("seeds", "events", func() cli.Gauge {
		g := gaugeOf(progress)
		if n := found.count(); n > 0 {
			g.Suffix = fmt.Sprintf(", %d failed", n)
		}
		return g
	})
	_, err := experiment.Points(ctx, experiment.Params{Workers: a.globals.workers}, progress, "seed", f.count,
		func(ctx context.Context, i int, at *experiment.Point) (seedResult, error) {
			r, err := runSeed(ctx, f.scenarioOf(s, f.first+uint64(i)), at, withWire(f.verify))
			if err != nil {
				return r, err
			}
			return r, found.add(r)
		})
	bar.Stop()
	if werr := a.keepFailed(ctx, s, f, found); werr != nil {
		return werr
	}
	if perr := a.showSeeds(s, f, found); perr != nil {
		return perr
	}
	switch {
	case errors.Is(err, context.Canceled):
		return &interrupted{left: fmt.Sprintf("%s of %s were run", cli.GroupDigits(int64(found.done)), cli.Plural(int64(f.count), "seed"))}
	case err != nil && !errors.Is(err, errEnough):
		return err
	case len(found.failed) > 0:
		first := found.failed[0]
		return violated(fmt.Sprintf("seed %d", first.Seed), errors.New(firstLine(first.Violation)), f.again(cmp.Or(first.Smaller, first.Scenario))...)
	}
	return found.unchecked()
}

// again returns the arguments of the replay of a file.
func (f *seedsFlags) again(file string) []string {
	if f.verify == 0 {
		return []string{file}
	}
	return []string{file, "--verify-wire", strconv.FormatFloat(f.verify, 'g', -1, 64)}
}

// keepFailed writes the scenarios of the seeds that failed, and a smaller one of the first.
func (a *app) keepFailed(ctx context.Context, s sim.Scenario, f seedsFlags, found *findings) (err error) {
	slices.SortFunc(found.failed, func(a, b seedResult) int { return cmp.Compare(a.Seed, b.Seed) })
	for i := range found.failed {
		r := &found.failed[i]
		if r.Scenario, err = writeSeed(f.out, f.scenarioOf(s, r.Seed), ""); err != nil {
			return err
		}
	}
	if len(found.failed) == 0 || f.shrink == 0 {
		return nil
	}
	r := &found.failed[0]
	s = f.scenarioOf(s, r.Seed)
	smaller := a.shrinkSeed(ctx, s, r.err, f.shrink)
	if reflect.DeepEqual(smaller, s) {
		return nil
	}
	r.Smaller, err = writeSeed(f.out, smaller, "-small")
	return err
}

// shrinkSeed looks for a smaller scenario with a progress line. The end of ctx ends only the search.
func (a *app) shrinkSeed(ctx context.Context, s sim.Scenario, found error, runs int) sim.Scenario {
	var stats atomic.Pointer[sim.ShrinkStats]
	stats.Store(&sim.ShrinkStats{Scenario: s})
	bar := a.startProgress("shrink", "runs", func() cli.Gauge {
		now := stats.Load()
		where := fmt.Sprintf("%s servers, %v", cli.GroupDigits(int64(now.Scenario.Nodes)), now.Scenario.Duration)
		return cli.Gauge{Done: float64(now.Runs) / float64(runs), Where: where, Count: int64(now.Runs)}
	})
	defer bar.Stop()
	smaller, _, _ := sim.Shrink(ctx, s, found, runs, func(now sim.ShrinkStats) { stats.Store(&now) })
	return smaller
}

// scenarioOf returns what is run with a seed.
func (f *seedsFlags) scenarioOf(s sim.Scenario, seed uint64) sim.Scenario {
	if f.swarm {
		return sim.Swarm(s, seed)
	}
	s.Seed = seed
	return s
}

// runSeed runs a scenario. What a check finds is part of the result.
func runSeed(ctx context.Context, s sim.Scenario, at *experiment.Point, prepare func(*sim.Options)) (seedResult, error) {
	res, err := experiment.Simulate(ctx, s, at, prepare)
	switch {
	case ctx.Err() != nil:
		return seedResult{}, context.Cause(ctx)
	case res == nil:
		return seedResult{}, err
	}
	r := seedResult{Seed: s.Seed, Header: s.Header(), Events: res.Stats.Steps, Checksum: fmt.Sprintf("%016x", res.Checksum)}
	r.checked, r.answers = res.Checked, experiment.AnswersOf(&res.Totals)
	r.keys, r.peers, r.revived = res.Keys, res.Peers, res.Revived
	r.effects = res.Effects
	if unchecked := new(sim.UncheckedError); err != nil && !errors.As(err, &unchecked) { // of all seeds together that is an error
		r.Violation, r.err = err.Error(), err
	}
	return r, nil
}

// writeSeed writes a scenario as a file, whose name has its seed and a suffix.
func writeSeed(dir string, s sim.Scenario, suffix string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	path := filepath.Join(dir, fmt.Sprintf("%s-seed-%d%s.yaml", pathElement(s.Name), s.Seed, suffix))
	return path, outfile.WriteFile(path, s.YAML())
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
