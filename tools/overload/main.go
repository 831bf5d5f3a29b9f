package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	bin, logs, plot  string
	check            bool
	seed             uint64
	draws, memoryMiB int
	duration         time.Duration
	fixed            draw // the dimensions with a zero value are drawn

	scenario string
	count    int           // 0 is drawn
	deadline time.Duration // 0 is drawn
}

func main() {
	if len(os.Args) > 1 && os.Args[1] == lightCommand {
		if err := runLight(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	o, err := parse(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if err := run(o); err != nil {
		fmt.Fprintf(os.Stderr, "\nFAILED:\n%v\n", err)
		os.Exit(1)
	}
}

func parse(args []string) (*options, error) {
	var o options
	flags := flag.NewFlagSet("overload", flag.ExitOnError)
	flags.StringVar(&o.bin, "bin", "", "the `directory` that contains chordd and chord (required)")
	flags.StringVar(&o.logs, "logs", "", "a `directory` for the servers' logs and final metrics")
	flags.StringVar(&o.plot, "plot", "", "plot successful against offered SET commands into an SVG `file`; needs valkey-server")
	flags.BoolVar(&o.check, "check", false, "run every command at a low load")
	flags.Uint64Var(&o.seed, "seed", 1, "the seed of the draws")
	flags.IntVar(&o.draws, "draws", 1, "the number of draws")
	flags.IntVar(&o.memoryMiB, "memory", 2048, "each server's GOMEMLIMIT in `MiB`, which its resident memory must not exceed")
	flags.DurationVar(&o.duration, "duration", 8*time.Second, "the duration of the shapes sustained and waiting, and of a bulk load")
	flags.StringVar(&o.scenario, "scenario", "", "run all scenarios, or those whose `name` begins like this: bulk, deadline, memory/256, bulk/mset")
	flags.IntVar(&o.count, "count", 0, "a scenario's size, such as the keys of an MSET or the goroutines of a burst")
	flags.DurationVar(&o.deadline, "deadline", 0, "the deadline of a scenario's burst")
	o.fixed.register(flags)
	_ = flags.Parse(args) // exits after an error

	problems := []error{
		o.fixed.validate(),
		o.validateScenario(),
		require(flags.NArg() == 0, "unexpected arguments: %q", flags.Args()),
		require(o.bin != "", "-bin is required"),
		require(o.draws > 0, "-draws must be positive"),
		require(o.memoryMiB >= 256, "-memory must be at least 256"),
		require(o.duration >= time.Second && o.duration <= 10*time.Minute, "-duration must be between 1s and 10m"),
	}
	var err error
	o.bin, err = filepath.Abs(o.bin) // servers run in their own directories
	problems = append(problems, err)
	programs := []string{filepath.Join(o.bin, "chordd"), filepath.Join(o.bin, "chord")}
	if o.plot != "" {
		programs = append(programs, "valkey-server")
		_, err := os.Stat(filepath.Dir(o.plot))
		allowed := draw{size: o.fixed.size, depth: o.fixed.depth, connections: o.fixed.connections, factor: o.fixed.factor}
		problems = append(problems, err,
			require(strings.HasSuffix(o.plot, ".svg"), "-plot must end with .svg"),
			require(!o.check, "-plot and -check exclude each other"),
			require(o.fixed == allowed, "-plot can fix only -size, -depth, -connections and -factor"))
	}
	for _, program := range programs {
		_, err := exec.LookPath(program)
		problems = append(problems, err)
	}
	return &o, errors.Join(problems...)
}

func (o *options) validateScenario() error {
	if o.scenario == "" {
		return require(o.count == 0 && o.deadline == 0, "-count and -deadline need -scenario")
	}
	var names []string
	for _, s := range selectScenarios("all") {
		names = append(names, s.name)
	}
	selected := selectScenarios(o.scenario)
	problems := []error{
		require(len(selected) > 0, "-scenario must be all, or the first parts of one of %v", names),
		require(!o.check && o.plot == "" && o.draws == 1, "-scenario excludes -check, -plot and -draws"),
		require(o.fixed == draw{connections: o.fixed.connections}, "-scenario can fix only -count, -connections and -deadline"),
		require(o.count == 0 || len(selected) <= 1, "-count needs a single scenario"),
		require(o.deadline == 0 || o.deadline >= time.Millisecond && o.deadline <= ampleDeadline, "-deadline must be between 1ms and %v", ampleDeadline),
	}
	if len(selected) == 1 {
		s := selected[0]
		most := 4 * slices.Max(s.counts)
		if s.deadlines != nil {
			most = maxCalls
		}
		problems = append(problems, require(o.count >= 0 && o.count <= most, "-count must be between 1 and %d", most))
	}
	return errors.Join(problems...)
}

// require returns an error unless a condition holds.
func require(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func run(o *options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	// A closed standard output must not leave servers behind, and a closed socket must not end the run.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	// The clients share the processors with the servers, so they collect garbage rarely.
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(2<<30 - 1)
	// The servers inherit this variable. Otherwise each would derive its budgets from the whole machine's memory.
	if err := os.Setenv("GOMEMLIMIT", fmt.Sprint(o.memoryMiB, "MiB")); err != nil {
		return err
	}
	switch {
	case o.check:
		return checkCommands(ctx, o)
	case o.scenario != "":
		return runScenarios(ctx, o)
	case o.plot != "":
		return plotLoad(ctx, o)
	}
	return runDraws(ctx, o)
}

func runDraws(ctx context.Context, o *options) error {
	var problems []error
	counted := 0
	for n := 1; counted < o.draws && n <= 2*o.draws; n++ {
		d := o.fixed.complete(o.seed, n, counted%6 == 5)
		r, err := runTrial(ctx, o, d, fmt.Sprint("draw", n))
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if errors.Is(err, errSlow) {
			fmt.Printf("%2d skipped %v | %v\n", n, d, err)
			continue
		}
		counted++
		if err == nil {
			err = r.judge(d, o.memoryMiB)
		}
		verdict := "ok"
		if err != nil {
			verdict = "FAILED"
			problems = append(problems, fmt.Errorf("seed %d, draw %d (%v): %s", o.seed, n, d, strings.ReplaceAll(err.Error(), "\n", "; ")))
		}
		fmt.Printf("%2d %-7s %v | %v\n", n, verdict, d, r)
	}
	return errors.Join(append(problems, require(counted == o.draws, "most draws were skipped"))...)
}

// sleep returns early if the context ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// patience bounds every wait for the servers.
const patience = 30 * time.Second

// await polls a condition until it returns nil. If patience runs out, it returns the last error.
func await(ctx context.Context, condition func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := condition(ctx)
		if err == nil {
			return nil
		}
		sleep(ctx, 200*time.Millisecond)
		if ctx.Err() != nil {
			return err
		}
	}
}
