package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"
)

// A rebuilt describes one rebuild, and the baselines that were measured just before it.
type rebuilt struct {
	fullSync       float64 // seconds
	normal, during tally
}

func (r rebuilt) speed() float64 { return r.fullSync / r.during.seconds() }

func (r rebuilt) slowdown() float64 { return r.during.p99() / r.normal.p99() }

func median(rounds []rebuilt, figure func(rebuilt) float64) float64 {
	var figures []float64
	for _, r := range rounds {
		figures = append(figures, figure(r))
	}
	slices.Sort(figures)
	return figures[len(figures)/2]
}

func (b *bench) rebuild(ctx context.Context) error {
	// The floor is set for the full sizes, which have at least a million keys. A smaller ring only reports its ratio.
	var maxSlowdown limit
	if b.data.keys >= 1_000_000 {
		maxSlowdown = atMost(3)
	}
	// Less than a gigabyte is rebuilt so quickly that one stall of the disk determines the p99, before the failure or
	// after it. A single round could pass or fail for that reason alone.
	rounds := make([]rebuilt, 1)
	if b.data.keys*b.data.valueBytes < 1e9 {
		rounds = make([]rebuilt, 3)
	}
	for i := range rounds {
		if err := b.rebuildOnce(ctx, &rounds[i]); err != nil {
			return err
		}
	}
	b.report(row{title: "  speed, against the full sync", value: median(rounds, rebuilt.speed), unit: "x", floor: atLeast(0.25), goal: atLeast(1)})
	b.report(row{title: "  clients' p99, against normal", value: median(rounds, rebuilt.slowdown), unit: "x", floor: maxSlowdown, goal: atMost(1.5)})
	return nil
}

func (b *bench) rebuildOnce(ctx context.Context, result *rebuilt) error {
	baseline, version, err := b.fullSync(ctx)
	if err != nil {
		return err
	}
	speed := func(seconds float64) string { return fmt.Sprintf("%.0f keys/s", float64(b.data.keys)/seconds) }
	b.report(row{title: "Full sync of " + version, value: baseline, unit: "s", note: speed(baseline)})
	return b.onRing(ctx, b.data, func(ctx context.Context, r loadedRing) error {
		r.clients.steady(ctx, lightRate)
		sleep(ctx, 3*warmup) // cold caches would raise the normal latency
		r.clients.lap()
		// Flushes and compactions are rare at this rate, so the normal latency needs a period like that of the rebuild.
		sleep(ctx, time.Duration(min(max(2*baseline, 10), 60))*time.Second)
		normal := r.clients.lap()
		r.servers[r.owner].kill()
		if err := os.RemoveAll(r.dataDir(r.owner)); err != nil {
			return err
		}
		sleep(ctx, warmup) // the failover is not part of the rebuild
		r.clients.lap()
		if err := r.startInSync(ctx, r.owner); err != nil {
			return err
		}
		during := r.clients.lap()
		b.report(row{
			title: "Rebuild of a lost disk", value: during.seconds(), unit: "s",
			note: fmt.Sprintf("%s, p99 %.1f ms against %.1f ms, %d writes, %d errors",
				speed(during.seconds()), during.p99(), normal.p99(), during.writes, during.errors),
		})
		*result = rebuilt{baseline, normal, during}
		return nil
	})
}
