package experiment

import (
	"context"
	"fmt"
	"time"
)

func cutLinks() *Experiment {
	return &Experiment{
		Name:   "cut-links",
		Title:  "Do lookups survive when some pairs of servers cannot communicate?",
		Source: "none",
		About: "In an ideal ring, each link between two servers is cut with a given probability, in both directions. " +
			"No server fails. After a warm-up, random servers look up random identifiers. A lookup is correct if it " +
			"returns the first node at or after the identifier. Freedman et al. (WORLDS 2005) report that such " +
			"non-transitive connectivity is common on PlanetLab.\n\n" +
			"Our servers call each other through a third server if their own link is cut, and a lookup ends when the " +
			"owner has responded. A server is only bridged to members that both it and the bridge know, so without gossip " +
			"distant nodes can stay unreachable. The paper's lookup does not contact the owner, so it counts as correct even if the " +
			"owner is unreachable. " + protocolNote,
		Params: []Param{
			{"nodes", "servers in the ring", 60, 48},
			{"cut", "fractions of links that are cut", []float64{0, 0.01, 0.05, 0.1, 0.2, 0.3}, []float64{0, 0.1}},
			{"warmup", "time from the cut to the first lookup", 30 * time.Second, 10 * time.Second},
			{"duration", "time over which the lookups are spread", time.Minute, 20 * time.Second},
			{"lookups", "lookups per ring", 2000, 500},
			{"seeds", "independent rings", 12, 1},
		},
		Run: runCutLinks,
	}
}

// cutPoint is the result of one protocol at one share of cut links.
type cutPoint struct {
	Wrong, Failed int
	Millis        []float64 // latencies of the correct lookups
	Incorrect     []float64 // share of wrong and failed lookups in each ring
}

func runCutLinks(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	shares, all := p.Floats("cut"), protocols()
	for _, share := range shares {
		if share < 0 || share > 1 {
			return nil, fmt.Errorf("the fraction of cut links must be between 0 and 1, but is %v", share)
		}
	}
	points, err := Points(ctx, p, progress, "cut", len(all)*len(shares), func(ctx context.Context, i int, at *Point) (cutPoint, error) {
		var pt cutPoint
		proto, share := all[i/len(shares)], shares[i%len(shares)]
		for seed := range uint64(max(0, p.Int("seeds"))) {
			err := inRing(ctx, at, proto.options(p.Seed+seed), p.Int("nodes"), func(c clients) func() {
				return func() { pt.measure(c, p, share) }
			})
			if err != nil {
				return pt, fmt.Errorf("%s, %v of the links cut, seed %d: %w", proto.name, share, p.Seed+seed, err)
			}
		}
		return pt, nil
	})
	if len(finished(points)) == 0 {
		return nil, err
	}
	r := &Report{}
	reportCutLinks(r, shares, points)
	addParameters(r, configsOf(all, protocol.config)...)
	r.Summary = summarize(r)
	return r, err
}

// measure cuts a share of the links of a ring, and adds the outcomes of its lookups to the point.
func (pt *cutPoint) measure(c clients, p Params, share float64) {
	hosts, oracle := c.w.Hosts(), membersOf(c.w)
	cut := make([]bool, len(hosts)*len(hosts))
	for i := range cut {
		cut[i] = c.rng.Float64() < share
	}
	c.w.Net().CutLinks(func(a, b int) bool { return cut[a*len(hosts)+b] })
	c.w.Sleep(p.Duration("warmup"))
	lookups, before := p.Int("lookups"), pt.Wrong+pt.Failed
	c.w.Gather(lookups, func(i int) {
		c.w.Sleep(p.Duration("duration") / time.Duration(lookups) * time.Duration(i))
		from, id, began := c.any(hosts), randomID(c.rng), c.w.Now()
		_ = from.Call(func() { // fails only if the server stops, and none does
			ctx, cancel := c.w.WithTimeout(context.Background(), clientTimeout)
			defer cancel()
			switch l, err := from.Process().Lookup(ctx, id); {
			case err != nil:
				pt.Failed++
			case l.Owner.Self.ID != oracle.owner(id):
				pt.Wrong++
			default:
				pt.Millis = append(pt.Millis, milli(c.w.Now()-began))
			}
		})
	})
	pt.Incorrect = append(pt.Incorrect, float64(pt.Wrong+pt.Failed-before)/float64(max(1, lookups)))
}

func reportCutLinks(r *Report, shares []float64, points []*cutPoint) {
	t := r.AddTable("lookups", "Lookups with cut links",
		Column{Name: "protocol", Of: Given},
		Column{Name: "cut", Head: "cut links", Unit: "%", Of: Given},
		Column{Name: "lookups"},
		Column{Name: "wrong", Head: "wrong node", Unit: "%", Digits: 2},
		Column{Name: "failed", Unit: "%", Digits: 2, Doc: "lookups that ended with an error"},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "verdict", Doc: "with gossip and up to 10% of the links cut, every lookup is correct"},
		Column{Name: "incorrect", Unit: "%", Digits: 2, Doc: "wrong and failed lookups, mean over the rings"},
	)
	x := Axis{Label: "links that are cut" + fractionUnit, Percent: true}
	misses := r.AddFigure("incorrect", "Lookups that fail or return a wrong node", x, Axis{Label: "lookups" + fractionUnit, FromZero: true, Percent: true})
	delays := r.AddFigure("latency", "Latency of the correct lookups", x, Axis{Label: "99th percentile [ms]", FromZero: true})
	for i, proto := range protocols() {
		delay := delays.AddLine(proto.name, Ours, Curve)
		for j, share := range shares {
			pt := points[i*len(shares)+j]
			if pt == nil {
				continue
			}
			incorrect := pt.Wrong + pt.Failed
			total := incorrect + len(pt.Millis)
			if total == 0 {
				continue
			}
			var p50, p99, verdict any
			if len(pt.Millis) > 0 {
				p50, p99 = Quantile(pt.Millis, 0.5), Quantile(pt.Millis, 0.99)
				delay.Add(share, Quantile(pt.Millis, 0.99))
			}
			if proto.gossip && share <= 0.1 {
				verdict = Demand(incorrect == 0, "%d of %d incorrect", incorrect, total)
			}
			t.Add(proto.name, 100*share, total, 100*float64(pt.Wrong)/float64(total), 100*float64(pt.Failed)/float64(total), p50, p99, verdict,
				shareAcross(pt.Incorrect, 100, func(x float64) float64 { return 100 * x }))
			misses.addMean(proto.name, Curve, share, shareOf(pt.Incorrect, 1))
		}
	}
}
