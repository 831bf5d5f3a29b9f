package experiment

import (
	"context"
	"time"

	"github.com/chordkv/chord/sim"
)

// sigcommFigure12 is SIGCOMM 2001 figure 12, read off the figure: the fraction of lookups that fail, without retries.
var sigcommFigure12 = []struct{ rate, failed float64 }{{0.01, 0.003}, {0.02, 0.0095}, {0.05, 0.0245}, {0.10, 0.0645}}

func churnSIGCOMM() *Experiment {
	return &Experiment{
		Name:   "churn-sigcomm",
		Title:  "Do lookups find the owner while nodes join and crash?",
		Source: "SIGCOMM 2001, figure 12",
		About: "In a ring of 500 nodes, joins and crashes each follow a Poisson process with R events per second, for " +
			"two hours. Once per second, a random node looks up a random identifier. Nodes stabilize and refresh all " +
			"their fingers about every 30 s. A lookup is correct if it returns a node that owned the identifier at " +
			"some point during the lookup. Message delays are exponential with a mean of 50 ms, and RPCs time out " +
			"after one second.\n\n" +
			"Differences from the paper: in the paper, a lookup fails if it reaches a dead node, whereas ours routes " +
			"around the node. The figure therefore shows both the lookups that failed and the lookups that met a dead " +
			"node. Our nodes have 16 successors and stabilize immediately when a neighbor changes. Normally each node " +
			"periodically looks up its own identifier to detect a split ring; that lookup is disabled here.",
		Params: []Param{
			{"rates", "joins per second, and also crashes per second", []float64{0.01, 0.02, 0.03, 0.04, 0.05, 0.06, 0.07, 0.08, 0.09, 0.10}, []float64{0.10}},
			{"nodes", "nodes in the ring", 500, 500},
			{"successors", "length of the successor list", 16, 16},
			{"duration", "measured virtual time, with one lookup per second", 2 * time.Hour, 20 * time.Minute},
			{"warmup", "virtual time before the measurement", 10 * time.Minute, 5 * time.Minute},
			{"seeds", "independent runs", 10, 1},
		},
		Run: runChurnSIGCOMM,
	}
}

func runChurnSIGCOMM(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	rates := p.Floats("rates")
	return grid(ctx, p, progress, "rate", len(rates), func(i int) sim.Scenario {
		s := measured(p, "churn-sigcomm")
		s.Node = paperNode(p.Int("successors"))
		// A pass over the five fingers beyond the list and the pause after it, ten times as long as a step, take 30 s
		// together.
		s.Node.FixFingersInterval = 2 * time.Second
		s.Network = paperNetwork()
		s.Churn = []sim.Churn{{Kind: sim.ChurnPoisson, Joins: rates[i], Crashes: rates[i]}}
		s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: 1}}
		return s
	}, func(r *Report, runs [][]churnPoint) { reportChurnSIGCOMM(r, rates, runs) })
}

func reportChurnSIGCOMM(r *Report, rates []float64, runs [][]churnPoint) {
	t := r.AddTable("churn", "Lookups while nodes join and crash (figure 12)",
		Column{Name: "rate", Head: "R", Unit: "1/s", Of: Given, Digits: 2, Doc: "joins per second, and also crashes per second"},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node, over all runs"},
		Column{Name: "failed", Doc: "lookups that returned no owner, over all runs"},
		Column{Name: "failures", Head: "failed fraction", Digits: 5, Doc: "wrong or failed lookups: mean of the runs with its 95% confidence interval"},
		Column{Name: "paper_failures", Head: "failed fraction", Of: Paper, Digits: 4, Doc: "without retries, read from the paper's figure"},
		Column{Name: "path", Unit: "calls", Digits: 2, Doc: "mean number of successful RPCs"},
		Column{Name: "timeouts", Digits: 3, Doc: "mean number of RPCs to dead nodes"},
		Column{Name: "late", Head: "met a dead node", Digits: 4, Doc: "fraction of lookups with a timeout, which would have failed without retries"},
		Column{Name: "p50", Head: "median", Unit: "ms"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms"},
		Column{Name: "verdict", Doc: "the failed fraction does not exceed the paper's"},
	)
	f := r.AddFigure("failures", "Failed lookups while nodes join and crash",
		Axis{Label: "joins (and crashes) per second"}, Axis{Label: "fraction of lookups", FromZero: true})
	ours, late, paper := f.AddLine("failed", Ours, Curve), f.AddLine("met a dead node", Ours, Curve), f.AddLine("failed, paper", Paper, Dots)
	for i, rate := range rates {
		if len(runs[i]) == 0 {
			continue
		}
		failures := shareAcross(runs[i], 1, func(pt churnPoint) float64 { return pt.bad() / 1e4 })
		met := shareAcross(runs[i], 1, func(pt churnPoint) float64 { return 1 - pt.Timeouts.Share(0) })
		row := []any{
			rate, total(runs[i], churnPoint.lookups),
			total(runs[i], func(pt churnPoint) int { return pt.Wrong }), total(runs[i], func(pt churnPoint) int { return pt.Failed }),
			failures, nil,
			across(runs[i], func(pt churnPoint) float64 { return pt.Hops.Mean() }), across(runs[i], func(pt churnPoint) float64 { return pt.Timeouts.Mean() }),
			met, milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.P50 }),
			tailAcross(runs[i], churnPoint.p99), nil,
		}
		ours.AddEstimate(rate, failures)
		late.AddEstimate(rate, met)
		for _, f := range sigcommFigure12 {
			if f.rate == rate {
				row[5], row[11] = f.failed, AtMost(0).Judge(failures.Mean, f.failed)
				paper.Add(rate, f.failed)
			}
		}
		t.Add(row...)
	}
}

// milliseconds estimates a time over independent runs.
func milliseconds(runs []churnPoint, of func(churnPoint) time.Duration) Estimate {
	return across(runs, func(pt churnPoint) float64 { return float64(of(pt)) / float64(time.Millisecond) })
}
