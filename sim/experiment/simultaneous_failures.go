package experiment

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// failureFigure is a row of ToN 2003 table II, as printed: 1,000 nodes, 20 successors, 10,000 lookups.
type failureFigure struct {
	p             float64
	path          float64
	path1, path99 int
	timeouts      float64
	timeouts1     int
	timeouts99    int
}

var tonTable2 = []failureFigure{
	{0, 3.84, 2, 5, 0, 0, 0},
	{0.1, 4.03, 2, 6, 0.60, 0, 2},
	{0.2, 4.22, 2, 6, 1.17, 0, 3},
	{0.3, 4.44, 2, 6, 2.02, 0, 5},
	{0.4, 4.69, 2, 7, 3.23, 0, 8},
	{0.5, 5.09, 3, 8, 5.10, 0, 11},
}

func simultaneousFailures() *Experiment {
	return &Experiment{
		Name:   "simultaneous-failures",
		Title:  "Do lookups survive mass failures without repair?",
		Source: "ToN 2003, table II",
		About: "The ring starts with correct routing tables, and maintenance is disabled. Each machine crashes with " +
			"probability p. Live nodes then look up random identifiers. A lookup is correct if it returns the first " +
			"live node at or after the identifier. The path counts the nodes that responded, and timeouts count the " +
			"RPCs to dead nodes. Message delays are exponential with a mean of 50 ms, as in section V-A.\n\n" +
			"Differences from the paper: our nodes always learn from timeouts. The node that started the lookup drops " +
			"a dead finger, and a node that is told that its first successor is dead repairs its list. So that this " +
			"learning does not improve the results, each live node makes at most one lookup, all lookups start at the " +
			"same time, and several rings are used. A node returns four candidates for the next hop, and is asked " +
			"again if all four are dead. If the owner's predecessor is dead, the node before it is asked for " +
			"confirmation. The table counts these repeat calls separately. RPCs time out after one second instead of " +
			"500 ms, because a 500 ms timeout would mistake one live node in 2,000 for dead.",
		Params: []Param{
			{"nodes", "nodes in the ring", 1000, 1000},
			{"successors", "length of the successor list", 20, 20},
			{"failures", "probabilities that a node fails", []float64{0, 0.1, 0.2, 0.3, 0.4, 0.5}, []float64{0, 0.2, 0.5}},
			{"lookups", "total lookups over all rings", 10_000, 4000},
			{"rings", "rings per probability", 40, 10},
		},
		Run: runSimultaneousFailures,
	}
}

// failurePoint is what the rings of one p give.
type failurePoint struct {
	Failed         float64
	Wrong          int
	Path, Timeouts Counts
	Again          int // calls to nodes that had answered before, or when the owner had

	RingPaths, RingTimeouts []float64 // the means of each ring
}

func runSimultaneousFailures(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	shares := p.Floats("failures")
	points, err := Points(ctx, p, progress, "failures", len(shares), func(ctx context.Context, i int, at *Point) (failurePoint, error) {
		pt := failurePoint{Failed: shares[i]}
		for j := range p.Int("rings") {
			one := failurePoint{Failed: pt.Failed}
			if err := one.measure(ctx, p, p.Seed+uint64(j)); err != nil {
				return pt, fmt.Errorf("p = %v: %w", pt.Failed, err)
			}
			pt.add(one)
			at.At(0, uint64(pt.Path.Total()))
		}
		return pt, nil
	})
	done := finished(points)
	if len(done) == 0 {
		return nil, err
	}
	r := &Report{}
	reportFailures(r, p, done)
	addParameters(r, failuresConfig(p))
	r.Summary = summarize(r)
	return r, err
}

// add includes the lookups of one ring.
func (pt *failurePoint) add(one failurePoint) {
	if one.Path.Total() == 0 { // no node survived
		return
	}
	pt.Wrong, pt.Again = pt.Wrong+one.Wrong, pt.Again+one.Again
	pt.Path.Merge(one.Path)
	pt.Timeouts.Merge(one.Timeouts)
	pt.RingPaths, pt.RingTimeouts = append(pt.RingPaths, one.Path.Mean()), append(pt.RingTimeouts, one.Timeouts.Mean())
}

// measure makes a ring, breaks it and looks up.
func (pt *failurePoint) measure(ctx context.Context, p Params, seed uint64) error {
	o := sim.DefaultOptions()
	o.Seed, o.Config = seed, failuresConfig(p)
	o.Latency = sim.Exponential(packetDelay)
	return inWorld(o, func(w *sim.World) error {
		if err := w.Bootstrap(p.Int("nodes")); err != nil {
			return err
		}
		rng := w.Rand("failures")
		var live []*sim.Host
		for _, h := range w.Hosts() {
			if rng.Float64() < pt.Failed {
				h.Crash()
			} else {
				live = append(live, h)
			}
		}
		rand.New(rng).Shuffle(len(live), func(i, j int) { live[i], live[j] = live[j], live[i] })
		oracle, keys := membersOf(w), w.Rand("lookups")
		err := w.Exec(func() {
			w.Gather(min(p.Int("lookups")/p.Int("rings"), len(live)), func(i int) {
				id := randomID(keys)
				live[i].Call(func() {
					l, err := live[i].Process().Lookup(ctx, id)
					if err != nil || l.Owner.Self.ID != oracle.owner(id) {
						pt.Wrong++
					}
					pt.count(l)
				})
			})
		})
		if err != nil {
			return err
		}
		return ctx.Err()
	})
}

// count counts the calls of a lookup. A node that is asked twice is on the path once, and the path ends with the owner:
// who owns the keys of a dead node is asked of the last live one before them, too, when it has been found already.
func (pt *failurePoint) count(l node.Lookup) {
	var path []ring.ID
	silent, found := 0, false
	for _, h := range l.Hops {
		switch {
		case errors.Is(h.Err, node.ErrUnreachable):
			silent++
		case found || slices.Contains(path, h.Node.ID):
			pt.Again++
		case h.Err == nil:
			path, found = append(path, h.Node.ID), h.Node.ID == l.Owner.Self.ID
		}
	}
	pt.Path.Add(len(path))
	pt.Timeouts.Add(silent)
}

func reportFailures(r *Report, p Params, done []failurePoint) {
	t := r.AddTable("failures", "Lookups after simultaneous failures (table II)",
		Column{Name: "p", Of: Given, Digits: 1, Doc: "probability that a node fails"},
		Column{Name: "lookups"},
		Column{Name: "wrong", Doc: "lookups that failed or did not return the first live node"},
		Column{Name: "path", Unit: "nodes", Digits: 2, Doc: "mean number of nodes that responded"},
		Column{Name: "path_p1_p99", Head: "(1st, 99th)"},
		Column{Name: "paper_path", Of: Paper, Unit: "nodes", Digits: 2},
		Column{Name: "paper_path_p1_p99", Head: "(1st, 99th)", Of: Paper},
		Column{Name: "theory_path", Of: Theory, Unit: "nodes", Digits: 2, Doc: "1/2 log_d N - 1/2 log_d r + 1 with d = 2 - p"},
		Column{Name: "timeouts", Digits: 2, Doc: "mean number of RPCs to dead nodes"},
		Column{Name: "timeouts_p1_p99", Head: "(1st, 99th)"},
		Column{Name: "paper_timeouts", Of: Paper, Digits: 2},
		Column{Name: "paper_timeouts_p1_p99", Head: "(1st, 99th)", Of: Paper},
		Column{Name: "theory_timeouts", Of: Theory, Digits: 2, Doc: "path × p / (1 - p), using our path length"},
		Column{Name: "again", Head: "asked again", Unit: "calls", Digits: 2, Doc: "mean number of repeat and confirmation RPCs"},
		Column{Name: "verdict_wrong", Head: "right", Doc: "every lookup is correct"},
		Column{Name: "verdict_path", Doc: "the path is at most 5% longer than the paper's"},
		Column{Name: "verdict_timeouts", Doc: "timeouts are at most 5% above the paper's"},
	)
	t.intervalsLast = true
	f := r.AddFigure("failures", "Path length and timeouts after simultaneous failures",
		Axis{Label: "fraction of nodes that failed"}, Axis{Label: "calls per lookup", FromZero: true})
	path, paperPath := f.AddLine("path", Ours, Curve), f.AddLine("path, paper", Paper, Dots)
	timeo, paperTimeo := f.AddLine("timeouts", Ours, Curve), f.AddLine("timeouts, paper", Paper, Dots)
	for _, pt := range done {
		mean, silent := EstimateOf(pt.RingPaths), EstimateOf(pt.RingTimeouts)
		row := []any{
			pt.Failed, pt.Path.Total(), pt.Wrong, mean.cell(), ends(pt.Path), nil, nil,
			pathLengthAfterFailures(p.Int("nodes"), p.Int("successors"), pt.Failed), silent.cell(), ends(pt.Timeouts), nil, nil,
			timeouts(mean.Mean, pt.Failed), float64(pt.Again) / float64(pt.Path.Total()), Demand(pt.Wrong == 0, "%d wrong", pt.Wrong), nil, nil,
		}
		for _, f := range tonTable2 {
			if f.p == pt.Failed && p.Int("nodes") == 1000 && p.Int("successors") == 20 {
				row[5], row[6] = f.path, between(f.path1, f.path99)
				row[10], row[11] = f.timeouts, between(f.timeouts1, f.timeouts99)
				row[15], row[16] = AtMost(0.05).Judge(mean.Mean, f.path), AtMost(0.05).Judge(silent.Mean, f.timeouts)
				paperPath.Add(f.p, f.path)
				paperTimeo.Add(f.p, f.timeouts)
			}
		}
		t.Add(row...)
		path.AddEstimate(pt.Failed, mean)
		timeo.AddEstimate(pt.Failed, silent)
	}
}

// ends shows the 1st and the 99th percentile as the paper does.
func ends(c Counts) string { return between(c.Quantile(0.01), c.Quantile(0.99)) }

func between(low, high int) string { return fmt.Sprintf("(%d, %d)", low, high) }

func failuresConfig(p Params) node.Config {
	c := frozen(routing(p.Int("successors")))
	c.RingTimeout, c.MinTimeout = packetTimeout, packetTimeout // one attempt, as in the paper
	return c
}
