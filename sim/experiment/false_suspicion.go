package experiment

import (
	"context"
	"time"

	"github.com/chordkv/chord/sim"
)

func falseSuspicion() *Experiment {
	return &Experiment{
		Name:   "false-suspicion",
		Title:  "What do false and late gossip reports cost?",
		Source: "none",
		About: "This uses the ring of the one-hop experiment, where a lookup goes directly to the owner that gossip " +
			"names. With a given probability, each membership change also causes a healthy node to be reported dead " +
			"until the report is refuted 7.5 seconds later. In addition, a given share of all updates arrives 30 " +
			"seconds late. Lookups treat gossip only as a hint. False or late reports may therefore cost extra RPCs, " +
			"but must never make a lookup return a wrong node. The last row is the same ring without gossip.",
		Params: []Param{
			{"nodes", "nodes in the ring", 1024, 128},
			{"session", "mean session length", 20 * time.Minute, 10 * time.Minute},
			{"wrong", "probabilities that a change also causes a false report", []float64{0, 0.01, 0.1, 0.5, 1}, []float64{0, 1}},
			{"late", "fractions of updates that arrive late", []float64{0, 0.1, 0.5}, []float64{0, 0.1}},
			{"late-by", "delay of a late update", 30 * time.Second, 30 * time.Second},
			{"matrix", "file of round-trip times to use instead of the Internet model", "", ""},
			{"duration", "measured virtual time", 20 * time.Minute, 4 * time.Minute},
			{"lookups", "lookups per node per second", 1.0 / 60, 1.0 / 10},
			hopsWarmup,
			{"seeds", "independent runs", 3, 1},
		},
		Run: runFalseSuspicion,
	}
}

func runFalseSuspicion(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	var kinds []sim.Gossip
	for _, wrong := range p.Floats("wrong") {
		for _, late := range p.Floats("late") {
			g := sim.DefaultGossip()
			g.On, g.Wrong, g.Late, g.LateBy = true, wrong, late, p.Duration("late-by")
			kinds = append(kinds, g)
		}
	}
	kinds = append(kinds, sim.DefaultGossip()) // off
	settings, err := seeded(ctx, p, progress, "gossip", len(kinds), func(ctx context.Context, p Params, i int, at *Point) (hopPoint, error) {
		return measureHops(ctx, p, p.Int("nodes"), p.Duration("session"), kinds[i], 0, paperNode(16).RoutingPeers, at)
	})
	if settings == nil {
		return nil, err
	}
	r := &Report{}
	t := r.AddTable("lookups", "Lookups with faulty gossip",
		Column{Name: "gossip", Of: Given},
		Column{Name: "wrong_reports", Head: "false alarms", Unit: "%", Of: Given, Doc: "share of membership changes that also cause a false report"},
		Column{Name: "late", Unit: "%", Of: Given, Doc: "share of updates that arrive late"},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "failed"},
		Column{Name: "once", Head: "one hop", Unit: "%", Digits: 2, Doc: "share of correct lookups that took at most one RPC"},
		Column{Name: "hops", Head: "calls", Digits: 3},
		Column{Name: "timeouts", Digits: 4},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "p95", Head: "95th percentile", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "bytes", Unit: "B/node/s", Digits: 1, Doc: "traffic, excluding gossip"},
		Column{Name: "wrong", Head: "wrong node"},
		Column{Name: "verdict", Doc: "no lookup returned a wrong node"},
	)
	t.intervalsLast = true
	for _, runs := range started(settings) {
		g, lookups, wrong := runs[0].Gossip, total(runs, hopPoint.lookups), total(runs, hopPoint.wrong)
		t.Add(yesNo(g.On), 100*g.Wrong, 100*g.Late, lookups, total(runs, hopPoint.failed),
			meanCell(runs, hopPoint.once), meanCell(runs, hopPoint.calls), meanCell(runs, hopPoint.silent),
			meanCell(runs, hopPoint.median), tailAcross(runs, hopPoint.p95).cell(), meanCell(runs, hopPoint.traffic),
			wrong, Demand(wrong == 0, "%d of %d", wrong, lookups))
	}
	addParameters(r, hopsConfig(0, paperNode(16).RoutingPeers))
	r.Summary = summarize(r)
	return r, err
}
