package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// scenario uses churn of the kind "sessions", because there the seed alone determines which server crashes when. The
// kind "poisson" picks its victims among the servers that have finished joining, which depends on the protocol.
const scenario = `
preset: paper
nodes: 300
duration: 25m
warmup: 10m # long enough for a finger rule to replace all fingers of the initial ring
node: {successors: 8}
churn:
  - {kind: sessions, on: {mean: 1h}, return: new}
workload:
  - {op: lookup, rate: 5}
`

func main() {
	s, err := sim.ParseScenario("variant", []byte(scenario))
	if err == nil {
		err = compare(context.Background(), os.Stdout, s, 5)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "variant:", err)
		os.Exit(1)
	}
}

// change is the start or the crash of a server.
type change struct {
	at     time.Duration
	server node.Identity
	crash  bool
}

// run simulates the scenario with the given rules, and also returns the churn that happened.
func run(ctx context.Context, s sim.Scenario, rules *ring.Rules) (*sim.Totals, []change, error) {
	var churn []change
	var world *sim.World
	result, err := sim.Run(ctx, s, sim.Observer{
		Prepare: func(o *sim.Options) {
			o.Rules = rules // this line plugs the variant in; the other hooks only record the churn
			events := o.Events
			o.Events = func(h *sim.Host) *node.Events {
				if world != nil {
					churn = append(churn, change{world.Now(), h.Identity(), false})
				}
				return events(h)
			}
		},
		Start: func(w *sim.World) { world = w },
		Event: func(e sim.Event) {
			if e.Kind == "crash" {
				churn = append(churn, change{e.At, world.Host(e.Node).Identity(), true})
			}
		},
	})
	if err != nil {
		return nil, nil, err
	}
	return &result.Totals, churn, nil
}

// compare runs every variant with each seed, and prints the means. It fails if a variant saw other churn than the
// baseline.
func compare(ctx context.Context, out io.Writer, s sim.Scenario, seeds int) error {
	samples := make([]struct{ hops, extra, failures []float64 }, len(variants))
	changes := 0
	for seed := range seeds {
		s.Seed = uint64(seed + 1)
		var baseline []change
		for i, v := range variants {
			totals, churn, err := run(ctx, s, v.rules)
			if err != nil {
				return fmt.Errorf("%s, seed %d: %w", v.name, s.Seed, err)
			}
			if i == 0 {
				baseline, changes = churn, changes+len(churn)
			} else if !slices.Equal(churn, baseline) {
				return fmt.Errorf("%s, seed %d: the churn differs from that of %s", v.name, s.Seed, variants[0].name)
			}
			lookups, sample := totals.Lookups, &samples[i]
			sample.hops = append(sample.hops, lookups.Hops.Mean())
			sample.extra = append(sample.extra, lookups.Hops.Mean()-samples[0].hops[seed])
			sample.failures = append(sample.failures, 100*float64(lookups.Wrong+lookups.Failed)/float64(lookups.Done()))
		}
	}
	fmt.Fprintf(out, "All rules saw the same %d joins and crashes.\nMeans over %d seeds, with 95%% confidence intervals:\n\n", changes, seeds)
	table := tabwriter.NewWriter(out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "rule\thops\textra hops\tlookup failures [%]")
	for i, s := range samples {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", variants[i].name, estimate(s.hops), estimate(s.extra), estimate(s.failures))
	}
	return table.Flush()
}

func estimate(values []float64) string {
	e := experiment.EstimateOf(values)
	return fmt.Sprintf("%.2f ± %.2f", e.Mean, e.Half)
}
