package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

const exploreLong = `Search for race conditions by running a small test case many times, each time with its events in a different order.
The test case is called a drill, and consists of a few nodes that join, crash or leave. DRILL is a file or the name of
a built-in drill. By default, all built-in drills run.

Normally, the steps of a drill (message deliveries, timers and tasks) run in first-in, first-out order. This command
produces other orders, called schedules, by delaying individual steps. It tries every schedule with up to N delayed
steps, where --departures sets N, and runs the correctness checks after every step.

If a schedule fails a check, the command simplifies the schedule as far as it can, saves it as a drill file for
"chordsim replay", and exits with code 9.`

// The grains of --grain.
const (
	grainDeliveries = "deliveries"
	grainSections   = "sections"
	grainBoth       = "both"
)

type exploreFlags struct {
	departures int
	grain      string
	window     time.Duration
	hold       int
	out        string
}

func newExplore(a *app) *cobra.Command {
	var f exploreFlags
	cmd := &cobra.Command{
		Use:   "explore [DRILL...]",
		Short: "Search for race conditions by reordering events",
		Long:  exploreLong,
		Example: `  chordsim explore
  chordsim explore two-joins --departures 3 --grain sections
  chordsim explore my.drill -o json`,
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return sim.Drills(), cobra.ShellCompDirectiveDefault
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(); err != nil {
				return err
			}
			return a.explore(cmd.Context(), args, f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.IntVar(&f.departures, "departures", 4, "maximum number of delayed steps in one schedule")
	fl.StringVar(&f.grain, "grain", grainBoth, `size of the steps that the search reorders: with "deliveries", a step handles a whole message; with "sections", a step runs one critical section of the code; "both" searches once with each size`)
	fl.DurationVar(&f.window, "window", 0, "delay only steps that are due within this time after the drill starts (default: set by the drill)")
	fl.IntVar(&f.hold, "hold", 0, "how many other steps on the same server may overtake a delayed step (default 1)")
	fl.StringVar(&f.out, "out", defaultOut, "`directory` in which failing schedules are saved as drill files")
	cli.CompleteWith(cmd, "grain", grainDeliveries, grainSections, grainBoth)
	return cmd
}

func (f *exploreFlags) check() error {
	switch {
	case f.departures < 0:
		return cli.Usagef("--departures must not be negative, but is %d", f.departures)
	case f.grain != grainDeliveries && f.grain != grainSections && f.grain != grainBoth:
		return cli.Usagef(`--grain must be "deliveries", "sections" or "both", but is %q`, f.grain)
	case f.window < 0:
		return cli.Usagef("--window must not be negative, but is %v", f.window)
	case f.hold < 0:
		return cli.Usagef("--hold must not be negative, but is %d", f.hold)
	}
	return nil
}

// drills returns the drills of the command line, or all that come with the program, at the grains that were asked for.
func (f *exploreFlags) drills(names []string) ([]*sim.Drill, error) {
	if len(names) == 0 {
		names = sim.Drills()
	}
	var list []*sim.Drill
	for _, name := range names {
		d, err := readDrill(name)
		if err != nil {
			return nil, err
		}
		for _, sections := range []bool{false, true} {
			if f.grain == grainBoth || sections == (f.grain == grainSections) {
				grained := *d
				grained.Sections = sections
				list = append(list, &grained)
			}
		}
	}
	return list, nil
}

// readDrill reads a file, or a drill that comes with the program by its bare name.
func readDrill(name string) (*sim.Drill, error) {
	if !strings.ContainsAny(name, `/\.`) {
		if !slices.Contains(sim.Drills(), name) {
			f := cli.Usagef("there is no built-in drill named %q", name)
			f.Hint = fmt.Sprintf("The built-in drills are %s.", strings.Join(sim.Drills(), ", "))
			if near := cli.Nearest(name, sim.Drills()); near != "" {
				f.Hint = fmt.Sprintf("Did you mean %q? %s", near, f.Hint)
			}
			return nil, f
		}
		return sim.ReadDrill(name)
	}
	text, err := readText(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.Usagef("the drill file %s does not exist", name)
	}
	if err != nil {
		return nil, err
	}
	return parseDrill(name, string(text))
}

// exploredJSON is one line of explore with -o json.
type exploredJSON struct {
	Drill      string `json:"drill"`
	Grain      string `json:"grain"`
	Departures int    `json:"departures"`
	Schedules  int    `json:"schedules"`
	States     int    `json:"states"`
	Events     uint64 `json:"events"`
	TookNS     int64  `json:"took_ns"`
	Violation  string `json:"violation,omitempty"`
	Script     string `json:"script,omitempty"` // file that replay takes
}

func (a *app) explore(ctx context.Context, names []string, f exploreFlags) error {
	drills, err := f.drills(names)
	if err != nil {
		return err
	}
	t := &experiment.Table{Name: "explore", Title: fmt.Sprintf("All schedules with up to %s", cli.Plural(int64(f.departures), "departure")), Columns: []experiment.Column{
		{Name: "drill"}, {Name: "grain"}, {Name: "schedules"}, {Name: "states"}, {Name: "events"}, {Name: "time", Unit: "s", Digits: 1}, {Name: "verdict"},
	}}
	var found []*cli.Failure
	for _, d := range drills {
		out, err := a.exploreOne(ctx, d, f)
		if err != nil {
			if len(t.Rows) > 0 && !a.JSON() {
				a.printTable(t)
			}
			return exploreEnded(err, d, out)
		}
		line := exploredJSON{
			Drill: d.Name, Grain: grainOf(d), Departures: f.departures, Schedules: out.Schedules, States: out.States, Events: out.Steps,
			TookNS: int64(out.Took),
		}
		verdict := experiment.Demand(true, "")
		if out.Found != nil {
			if line.Script, err = writeScript(f.out, out.Found); err != nil {
				return err
			}
			line.Violation, verdict = out.Err.Error(), experiment.Demand(false, "%s", line.Script)
			found = append(found, violated(d.Name, out.Err, line.Script))
		}
		if a.JSON() {
			if err := a.PrintJSON(line); err != nil {
				return err
			}
		}
		t.Add(line.Drill, line.Grain, line.Schedules, line.States, line.Events, out.Took, verdict)
	}
	if !a.JSON() {
		a.printTable(t)
	}
	if len(found) > 0 {
		return found[0]
	}
	return nil
}

// exploreOne explores a drill with a progress line.
func (a *app) exploreOne(ctx context.Context, d *sim.Drill, f exploreFlags) (*sim.Explored, error) {
	var stats atomic.Pointer[sim.ExploreStats]
	stats.Store(&sim.ExploreStats{})
	bar := a.startProgress(d.Name, "schedules", func() cli.Gauge {
		s := stats.Load()
		return cli.Gauge{
			Done: -1, Count: int64(s.Schedules),
			Where:  cli.Plural(int64(s.Departures), "departure"),
			Suffix: fmt.Sprintf(", %s states", cli.GroupDigits(int64(s.States))),
		}
	})
	defer bar.Stop()
	return sim.Explore(ctx, d, sim.ExploreOptions{
		Departures: f.departures, MaxHold: f.hold, Window: f.window, Workers: a.globals.workers,
		Progress: func(s sim.ExploreStats) { stats.Store(&s) },
	})
}

func exploreEnded(err error, d *sim.Drill, out *sim.Explored) error {
	if errors.Is(err, context.Canceled) && out != nil {
		return &interrupted{left: fmt.Sprintf("no violation in the first %s of %s", cli.Plural(int64(out.Schedules), "schedule"), d.Name)}
	}
	return fmt.Errorf("explore %s: %w", d.Name, err)
}

func grainOf(d *sim.Drill) string {
	if d.Sections {
		return grainSections
	}
	return grainDeliveries
}

// writeScript writes what was found as a file that replay takes.
func writeScript(dir string, d *sim.Drill) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	path := filepath.Join(dir, d.Name+"-"+grainOf(d)+".drill")
	return path, outfile.WriteFile(path, []byte(d.String()))
}

// violated is the error of something that breaks a promise, with the arguments of its replay.
func violated(name string, err error, replay ...string) *cli.Failure {
	f := explain(fmt.Errorf("%s: %w", name, err))
	f.Exit, f.Code = cli.ExitUnhealthy, "CHECK_FAILED"
	return f.WithHint("Replay it: %s", replayLine(replay))
}

func replayLine(args []string) string {
	return experiment.ShellLine(append([]string{"chordsim", "replay"}, args...))
}
