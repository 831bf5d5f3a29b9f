package main

import (
	"context"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/outfile"
	"github.com/chordkv/chord/node"
)

const benchLong = `Generate load and measure throughput and latency. chord discovers the ring through --server and then
sends each request directly to the key's owner.

Without --rate, each client sends its next operation as soon as the previous one completes. With
--rate, operations follow a fixed schedule, and each operation's latency is measured from its
scheduled start. If the ring stalls, the time that operations spend waiting to be sent therefore
counts as latency. Measuring this way avoids the error known as coordinated omission.

Keys are named bench-00000000, bench-00000001, and so on. The "get" and "mixed" workloads write all
keys before the run, with a separate client, unless you pass --preload=false. Ctrl-C stops the run and
prints the results so far. The exit code is 1 if any operation failed.

With --costs instead of a workload, chord measures what a record and an operation cost the servers,
and writes a file for capacity planning with "chordsim rehearse". It writes new keys with values of
--size and of ten times --size, runs eight phases of --duration each, and then deletes the keys. Use
a ring that has no other load.`

type benchFlags struct {
	load    loadConfig
	dist    string
	preload bool
	hdr     string
	costs   string
}

func newBench(a *app) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use:   "bench put|get|mixed|lookup",
		Short: "Generate load and measure throughput and latency",
		Long:  benchLong,
		Example: `  chord bench put
  chord bench get --clients 256 --duration 30s
  chord bench mixed --read-share 0.95 --dist zipf
  chord bench put --rate 5000 --hdr put.hgrm -o json
  chord bench --costs costs.json --keys 1000000`,
		ValidArgs: []string{string(workPut), string(workGet), string(workMixed), string(workLookup)},
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("costs") {
				return nil // see checkCosts
			}
			return cli.Args(cobra.ExactArgs(1))(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			f.load.dist, f.load.level = distribution(f.dist), a.globals.level
			if cmd.Flags().Changed("costs") {
				if err := f.checkCosts(cmd, args); err != nil {
					return err
				}
				return a.benchCosts(cmd.Context(), f)
			}
			f.load.work = workload(args[0])
			if err := f.check(); err != nil {
				return err
			}
			return a.bench(cmd.Context(), f)
		},
	}
	fl := cmd.Flags()
	fl.SortFlags = false
	fl.IntVar(&f.load.clients, "clients", 64, "number of concurrent clients")
	fl.DurationVar(&f.load.duration, "duration", 10*time.Second, "how long to measure")
	fl.DurationVar(&f.load.warmup, "warmup", 2*time.Second, "how long to run before measuring")
	fl.Float64Var(&f.load.rate, "rate", 0, "total operations per second; 0 means unlimited")
	fl.IntVar(&f.load.size, "size", 100, "value size in `BYTES`")
	fl.IntVar(&f.load.keys, "keys", 100_000, "number of keys")
	cli.Counts(fl, "keys", "rate")
	fl.StringVar(&f.dist, "dist", string(distUniform), "how keys are chosen: uniform or zipf")
	fl.Float64Var(&f.load.zipf, "zipf-exponent", 0.99, "skew of --dist zipf: with exponent s, the i-th most popular key is chosen with a probability proportional to 1/i^s")
	fl.Float64Var(&f.load.readShare, "read-share", 0.5, "fraction of reads in the mixed workload, from 0 to 1")
	fl.BoolVar(&f.preload, "preload", true, "write all keys before running the \"get\" or \"mixed\" workload")
	fl.Uint64Var(&f.load.seed, "seed", 1, "random seed for keys and values")
	fl.StringVar(&f.hdr, "hdr", "", "write the latency percentiles, in milliseconds, to `file` in HdrHistogram's .hgrm format")
	fl.StringVar(&f.costs, "costs", "", "instead of running a workload, measure costs for capacity planning and write them to `file`")
	cli.CompleteWith(cmd, "dist", string(distUniform), string(distZipf))
	return cmd
}

// maxBenchKeys keeps the keys in memory and their names eight digits long.
const maxBenchKeys = 100_000_000

func (f *benchFlags) check() error {
	c := f.load
	switch c.work {
	case workPut, workGet, workMixed, workLookup:
	default:
		return cli.Usagef(`bench: the workload must be "put", "get", "mixed" or "lookup", but is %q`, c.work)
	}
	switch {
	case c.clients < 1 || c.clients > 1<<16:
		return cli.Usagef("--clients must be between 1 and %d, but is %d", 1<<16, c.clients)
	case c.duration <= 0:
		return cli.Usagef("--duration must be positive, but is %v", c.duration)
	case c.warmup < 0:
		return cli.Usagef("--warmup must not be negative, but is %v", c.warmup)
	case !(c.rate >= 0) || math.IsInf(c.rate, 1):
		return cli.Usagef("--rate must not be negative, but is %v", c.rate)
	case c.size < 0 || c.size > defaultMaxRead:
		return cli.Usagef("--size must be between 0 and %d, but is %d", defaultMaxRead, c.size)
	case c.keys < 1 || c.keys > maxBenchKeys:
		return cli.Usagef("--keys must be between 1 and %d, but is %d", maxBenchKeys, c.keys)
	case c.dist != distUniform && c.dist != distZipf:
		return cli.Usagef(`--dist must be "uniform" or "zipf", but is %q`, c.dist)
	case !(c.zipf > 0) || math.IsInf(c.zipf, 1):
		return cli.Usagef("--zipf-exponent must be positive, but is %v", c.zipf)
	case !(c.readShare >= 0 && c.readShare <= 1):
		return cli.Usagef("--read-share must be between 0 and 1, but is %v", c.readShare)
	}
	return nil
}

// checkCosts is check for --costs, which chooses its own workloads.
func (f *benchFlags) checkCosts(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return cli.Usagef("bench: --costs runs its own workloads, so omit %q", args[0])
	}
	for _, name := range []string{"warmup", "rate", "read-share", "preload", "hdr"} {
		if cmd.Flags().Changed(name) {
			return cli.Usagef("--%s cannot be combined with --costs", name)
		}
	}
	switch f.load.work = workPut; {
	case f.costs == "":
		return cli.Usagef("--costs needs the name of a file")
	case f.load.keys < leastCostKeys:
		return cli.Usagef("--costs needs at least %d --keys, but there are %d", leastCostKeys, f.load.keys)
	}
	return f.check()
}

func (a *app) bench(ctx context.Context, f benchFlags) error {
	c, hello, err := a.openWithLimits(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if limit := hello.MaxValueBytes; f.load.size > limit {
		return cli.Usagef("--size is %d, but the ring accepts values of at most %s bytes", f.load.size, cli.GroupDigits(int64(limit)))
	}
	var hdr *outfile.File
	if f.hdr != "" {
		if hdr, err = outfile.Create(f.hdr); err != nil {
			return cli.Usagef("--hdr: %v", err)
		}
		defer hdr.Discard()
	}
	l := newLoader(f.load, c)
	if f.preload && f.load.needsKeys() {
		if err := a.preload(ctx, l); err != nil {
			return fmt.Errorf("preload: %w", err)
		}
		// The writes have taught that client all owners, which a program that only reads has to look up.
		if l.client, _, err = a.openWithLimits(ctx); err != nil {
			return err
		}
		defer l.client.Close()
	}
	report := a.measure(ctx, l)
	if err := a.reportBench(report, hdr); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return report.incomplete()
}

func (a *app) preload(ctx context.Context, l *loader) error {
	return a.writeAll(ctx, "preload", l, node.OpPut)
}

// writeAll puts or deletes all keys of a loader, with a progress bar.
func (a *app) writeAll(ctx context.Context, label string, l *loader, kind node.Kind) error {
	var done atomic.Int64
	bar := a.startProgress(label, "keys", func() cli.Gauge {
		n := done.Load()
		return cli.Gauge{Done: float64(n) / float64(len(l.keys)), Count: n}
	})
	defer bar.Stop()
	return l.writeAll(ctx, kind, &done)
}

func (a *app) measure(ctx context.Context, l *loader) *loadReport {
	start, total := time.Now(), l.cfg.warmup+l.cfg.duration
	bar := a.startProgress(string(l.cfg.work), "operations", func() cli.Gauge {
		ok, failed := l.counts()
		g := cli.Gauge{Done: float64(time.Since(start)) / float64(total), Count: ok}
		if failed > 0 {
			g.Suffix = ", " + cli.GroupDigits(failed) + " failed"
		}
		return g
	})
	defer bar.Stop()
	return l.run(ctx)
}

// reportBench prints the report, and all percentiles to hdr, if that is not nil.
func (a *app) reportBench(r *loadReport, hdr *outfile.File) error {
	var err error
	if a.JSON() {
		err = a.PrintJSON(r.json(a.globals.servers))
	} else {
		r.print(a.Page(), a.globals.servers)
	}
	if err != nil || hdr == nil {
		return err
	}
	if _, err = r.all.PercentilesPrint(hdr, 5, float64(time.Millisecond)); err == nil {
		err = hdr.Commit()
	}
	if err != nil {
		return fmt.Errorf("--hdr: %w", err)
	}
	return nil
}
