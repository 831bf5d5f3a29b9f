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
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	chordd, valkey string
	dir            string
	port           int
	timeout        time.Duration
	datasets       []dataset
	trials         []trial
}

// chord and valkeyCLI return the clients that belong to the two servers.
func (o *options) chord() string {
	dir, _ := filepath.Split(o.chordd)
	return dir + "chord"
}

func (o *options) valkeyCLI() string { return strings.TrimSuffix(o.valkey, "server") + "cli" }

func main() {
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
	flags := flag.NewFlagSet("recovery", flag.ExitOnError)
	flags.StringVar(&o.chordd, "chordd", "chordd", "the `program` to measure")
	flags.StringVar(&o.valkey, "valkey", "valkey-server", "the `program` that the trials rebuild and snapshot are compared with")
	flags.StringVar(&o.dir, "dir", "", "the `directory` for saved rings and logs (required)")
	flags.IntVar(&o.port, "port", 21400, "the first of 25 loopback ports")
	flags.DurationVar(&o.timeout, "timeout", 5*time.Minute, "the longest wait for one step of a trial")
	keys := flags.Int("keys", 1_000_000, "the number of keys")
	size := flags.Int("value-bytes", 100, "the size of each value")
	kinds := flags.String("db", "single,ordinary", "the `kinds` of database")
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), "usage: recovery -dir DIRECTORY [FLAGS] [TRIAL ...]\n\nTrials (default: all):\n")
		for _, t := range trials {
			fmt.Fprintf(flags.Output(), "  %-13s %s\n", t.name, t.summary)
		}
		fmt.Fprint(flags.Output(), "\nFlags:\n")
		flags.PrintDefaults()
	}
	_ = flags.Parse(args) // exits after an error

	var problems []error
	require := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Errorf(format, args...))
		}
	}
	require(o.dir != "", "-dir is required")
	require(*keys >= 1000, "-keys must be at least 1000")
	require(*size >= 32 && *size <= 1<<16, "-value-bytes must be between 32 and 65536")
	require(o.port > 0 && o.port <= 65500, "-port must be between 1 and 65500")
	require(o.timeout > 0, "-timeout must be positive")
	for kind := range strings.SplitSeq(*kinds, ",") {
		require(kind == "single" || kind == "ordinary", "-db: %q is neither single nor ordinary", kind)
		o.datasets = append(o.datasets, dataset{kind, *keys, *size})
	}
	for _, name := range flags.Args() {
		require(slices.ContainsFunc(trials, func(t trial) bool { return t.name == name }), "%q is not a trial; see -help", name)
	}
	for _, t := range trials {
		if flags.NArg() == 0 || slices.Contains(flags.Args(), t.name) {
			o.trials = append(o.trials, t)
		}
	}
	_, err := exec.LookPath(o.chordd)
	require(err == nil, "-chordd: %v", err)
	if slices.ContainsFunc(o.trials, func(t trial) bool { return t.name == "rebuild" }) {
		_, err := exec.LookPath(o.valkey)
		require(err == nil, "-valkey: %v", err)
	}
	if slices.ContainsFunc(o.trials, func(t trial) bool { return t.name == "snapshot" }) {
		for _, program := range []string{o.chord(), o.valkey, o.valkeyCLI()} {
			_, err := exec.LookPath(program)
			require(err == nil, "the trial snapshot: %v", err)
		}
	}
	return &o, errors.Join(problems...)
}

func run(o *options) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	defer stop()
	if err := os.MkdirAll(filepath.Join(o.dir, "logs"), 0o755); err != nil {
		return err
	}
	var problems []error
	for _, d := range o.datasets {
		fmt.Printf("\n%s, %s database, %d keys of %d bytes\n", o.chordd, d.kind, d.keys, d.valueBytes)
		saved, err := o.saved(ctx, d)
		if err != nil {
			return errors.Join(append(problems, err)...)
		}
		fmt.Printf("Peak: %.0f writes/s, when %s loaded the ring\n\n", saved.Peak, saved.Program)
		fmt.Println(heading())
		for _, t := range o.trials {
			b := &bench{options: o, data: d, trial: t.name}
			err := t.run(b, ctx)
			if ctx.Err() != nil {
				return errors.New("interrupted")
			}
			if err != nil {
				fmt.Printf(rowFormat+"\n", t.name, "-", "", "", "FAILED", err)
			}
			for _, err := range append(b.missed, err) {
				if err != nil {
					problems = append(problems, fmt.Errorf("%v, %s: %w", d, t.name, err))
				}
			}
		}
	}
	if len(problems) > 0 {
		problems = append(problems, fmt.Errorf("the servers' logs are in %s", filepath.Join(o.dir, "logs")))
	}
	return errors.Join(problems...)
}

// await polls a condition until it returns nil, for at most the timeout.
func (o *options) await(ctx context.Context, what string, condition func(context.Context) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, o.timeout, fmt.Errorf("gave up after %v", o.timeout))
	defer cancel()
	var last error
	for began := time.Now(); ctx.Err() == nil; {
		err := condition(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		// Polling takes CPU time from the servers, so it slows down while keeping the result within 2%.
		sleep(ctx, max(20*time.Millisecond, time.Since(began)/50))
	}
	if last == nil {
		return context.Cause(ctx)
	}
	return fmt.Errorf("wait for %s: %w: %w", what, context.Cause(ctx), last)
}

// sleep returns early if the context ends.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
