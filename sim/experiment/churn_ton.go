package experiment

import (
	"context"
	"time"

	"github.com/chordkv/chord/sim"
)

// stabilizationFigure is a row of ToN 2003 table III, as printed.
type stabilizationFigure struct {
	rate                  float64 // joins per second, and leaves per second
	path                  float64
	path1, path99         int
	timeouts              float64
	timeouts1, timeouts99 int
	failures              int // of 10,000 lookups
}

var tonTable3 = []stabilizationFigure{
	{0.05, 3.90, 1, 9, 0.05, 0, 2, 0},
	{0.10, 3.83, 1, 9, 0.11, 0, 2, 0},
	{0.15, 3.84, 1, 9, 0.16, 0, 2, 2},
	{0.20, 3.81, 1, 9, 0.23, 0, 3, 5},
	{0.25, 3.83, 1, 9, 0.30, 0, 3, 6},
	{0.30, 3.91, 1, 9, 0.34, 0, 4, 8},
	{0.35, 3.94, 1, 10, 0.42, 0, 4, 16},
	{0.40, 4.06, 1, 10, 0.46, 0, 5, 15},
}

func churnToN() *Experiment {
	return &Experiment{
		Name:   "churn-ton",
		Title:  "Do lookups find the owner while nodes join and leave?",
		Source: "ToN 2003, table III",
		About: "In a ring of 1,000 nodes with 20 successors, joins and leaves each follow a Poisson process with R " +
			"events per second. Once per second, a random node looks up a random identifier. Nodes stabilize every 30 " +
			"s. A lookup is correct if it returns a node that owned the identifier at some point during the lookup. " +
			"Message delays are exponential with a mean of 50 ms, and RPCs time out after one second.\n\n" +
			"Differences from the paper: its RPCs time out after 500 ms, which one round trip in 2,000 exceeds. " +
			"Our stabilization runs every 22.5 to 37.5 s and fetches the whole successor " +
			"list. The paper's runs every 15 to 45 s and updates one successor or finger at a time. We refresh one " +
			"finger every 30 s, and pause for 300 s when all are correct. In the paper, a leaving node sends " +
			"replacement pointers to its two neighbors. Here it asks its predecessor and all nodes in its successor " +
			"list to stabilize. Nodes join by Pamela Zave's " +
			"corrected version of the protocol: a node waits until its successor has accepted it, and stabilizes " +
			"immediately when a neighbor changes. To detect a split ring, nodes contact known peers every 15 s. The " +
			"other detection mechanism, in which a node periodically looks up its own identifier, is disabled.",
		Params: []Param{
			{"rates", "joins per second, and also leaves per second", []float64{0.05, 0.10, 0.15, 0.20, 0.25, 0.30, 0.35, 0.40}, []float64{0.40}},
			{"nodes", "nodes in the ring", 1000, 1000},
			{"successors", "length of the successor list", 20, 20},
			{"duration", "measured virtual time, with one lookup per second", 10_000 * time.Second, 600 * time.Second},
			{"warmup", "virtual time before the measurement", 1200 * time.Second, 900 * time.Second},
			{"seeds", "independent runs", 10, 1},
		},
		Run: runChurnToN,
	}
}

func runChurnToN(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	rates := p.Floats("rates")
	return grid(ctx, p, progress, "rate", len(rates),
		func(i int) sim.Scenario { return tonScenario(p, rates[i]) },
		func(r *Report, runs [][]churnPoint) { reportChurnToN(r, rates, runs) })
}

func tonScenario(p Params, rate float64) sim.Scenario {
	s := measured(p, "churn-ton")
	s.Node = paperNode(p.Int("successors"))
	s.Network = paperNetwork()
	s.Churn = []sim.Churn{{Kind: sim.ChurnPoisson, Joins: rate, Leaves: rate}}
	s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: 1}}
	return s
}

func reportChurnToN(r *Report, rates []float64, runs [][]churnPoint) {
	t := r.AddTable("churn", "Lookups during stabilization (table III)",
		Column{Name: "rate", Head: "R", Unit: "1/s", Of: Given, Digits: 2, Doc: "joins per second, and also leaves per second"},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "path", Unit: "calls", Digits: 2, Doc: "mean number of successful RPCs"},
		Column{Name: "path_p1_p99", Head: "(1st, 99th)"},
		Column{Name: "paper_path", Of: Paper, Unit: "calls", Digits: 2},
		Column{Name: "paper_path_p1_p99", Head: "(1st, 99th)", Of: Paper},
		Column{Name: "timeouts", Digits: 3, Doc: "mean number of RPCs to nodes that had left"},
		Column{Name: "timeouts_p1_p99", Head: "(1st, 99th)"},
		Column{Name: "paper_timeouts", Of: Paper, Digits: 2},
		Column{Name: "paper_timeouts_p1_p99", Head: "(1st, 99th)", Of: Paper},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node, over all runs"},
		Column{Name: "failed", Doc: "lookups that returned no owner, over all runs"},
		Column{Name: "failures", Head: "failures per 10,000", Digits: 2, Doc: "wrong or failed lookups: mean of the runs with its 95% confidence interval"},
		Column{Name: "paper_failures", Head: "failures per 10,000", Of: Paper},
		Column{Name: "verdict_path", Doc: "the path is at most 5% longer than the paper's"},
		Column{Name: "verdict_timeouts", Doc: "timeouts do not exceed the paper's"},
		Column{Name: "verdict_failures", Doc: "mean failures do not exceed the paper's"},
	)
	f := r.AddFigure("failures", "Failed lookups during stabilization",
		Axis{Label: "joins (and leaves) per second"}, Axis{Label: "failures per 10,000 lookups", FromZero: true})
	ours, paper := f.AddLine("ours", Ours, Curve), f.AddLine("paper", Paper, Dots)
	for i, rate := range rates {
		if len(runs[i]) == 0 {
			continue
		}
		path, silent := pooled(runs[i], hopsOf), pooled(runs[i], timeoutsOf)
		failures := shareAcross(runs[i], 1e4, churnPoint.bad)
		hops := across(runs[i], func(pt churnPoint) float64 { return pt.Hops.Mean() })
		late := across(runs[i], func(pt churnPoint) float64 { return pt.Timeouts.Mean() })
		row := []any{
			rate, total(runs[i], churnPoint.lookups), hops, ends(path), nil, nil, late, ends(silent), nil, nil,
			total(runs[i], func(pt churnPoint) int { return pt.Wrong }), total(runs[i], func(pt churnPoint) int { return pt.Failed }),
			failures, nil, nil, nil, nil,
		}
		ours.AddEstimate(rate, failures)
		for _, f := range tonTable3 {
			if f.rate == rate {
				row[4], row[5] = f.path, between(f.path1, f.path99)
				row[8], row[9] = f.timeouts, between(f.timeouts1, f.timeouts99)
				row[13] = f.failures
				row[14], row[15] = AtMost(0.05).Judge(hops.Mean, f.path), AtMost(0).Judge(late.Mean, f.timeouts)
				row[16] = AtMost(0).Judge(failures.Mean, float64(f.failures))
				paper.Add(rate, float64(f.failures))
			}
		}
		t.Add(row...)
	}
}
