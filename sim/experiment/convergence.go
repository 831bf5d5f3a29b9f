package experiment

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/sim"
)

func convergence() *Experiment {
	return &Experiment{
		Name:   "convergence",
		Title:  "How fast does a ring recover from scrambled successor lists?",
		Source: "none",
		About: "Every node of an ideal ring gets a wrong predecessor and a wrong successor list, and loses its fingers. " +
			"The experiment measures the time until there is one ideal ring again. The wrong states have six shapes: " +
			"eight segments that have each closed into a ring, four interleaved rings, two sides as after a partition, " +
			"one cycle that winds around twice, only dead neighbors, and random neighbors. In the first four shapes, all " +
			"neighbors agree with each other, so stabilization finds nothing to correct. The ring is inspected every " +
			"250 ms, so each time is rounded up to a multiple of that.\n\n" + protocolNote,
		Params: []Param{
			{"nodes", "servers in the ring", []int{4, 16, 64, 256}, []int{4, 16, 64}},
			{"vnodes", "virtual nodes per server", 1, 1},
			{"shapes", "wrong states", sim.Shapes(), sim.Shapes()},
			{"limit", "time allowed for converging", 2 * time.Minute, 30 * time.Second},
			{"seeds", "independent runs of each shape", 3, 1},
		},
		Run: runConvergence,
	}
}

// convergencePoint is the result of one protocol at one ring size.
type convergencePoint struct {
	Runs    int
	Seconds []float64 // of the runs that converged
}

func runConvergence(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	for _, shape := range p.Texts("shapes") {
		if !slices.Contains(sim.Shapes(), shape) {
			return nil, fmt.Errorf("a shape must be one of %v, but is %q", sim.Shapes(), shape)
		}
	}
	sizes, all := p.Ints("nodes"), protocols()
	points, err := Points(ctx, p, progress, "size", len(all)*len(sizes), func(ctx context.Context, i int, at *Point) (convergencePoint, error) {
		return measureConvergence(ctx, p, at, all[i/len(sizes)], sizes[i%len(sizes)])
	})
	if len(finished(points)) == 0 {
		return nil, err
	}
	r := &Report{}
	reportConvergence(r, p, points)
	addParameters(r, configsOf(all, protocol.config)...)
	r.Summary = summarize(r)
	return r, err
}

func measureConvergence(ctx context.Context, p Params, at *Point, proto protocol, servers int) (pt convergencePoint, err error) {
	for _, shape := range p.Texts("shapes") {
		for range p.Int("seeds") {
			o := proto.options(p.Seed + uint64(pt.Runs))
			o.VNodes = p.Int("vnodes")
			pt.Runs++
			err := inRing(ctx, at, o, servers, func(c clients) func() {
				return func() {
					if err := c.w.Scramble(shape, c.rng); err != nil {
						c.w.Fail(err)
						return
					}
					began := c.w.Now()
					if c.w.WaitFor(func() bool { return ideal(c.w.Hosts()) }, 250*time.Millisecond, p.Duration("limit")) {
						pt.Seconds = append(pt.Seconds, (c.w.Now() - began).Seconds())
					}
				}
			})
			if err != nil {
				return pt, fmt.Errorf("%s, %d servers, %s, seed %d: %w", proto.name, servers, shape, o.Seed, err)
			}
		}
	}
	return pt, nil
}

func reportConvergence(r *Report, p Params, points []*convergencePoint) {
	const bound = 30 // seconds
	t := r.AddTable("convergence", "Time from scrambled lists to one ideal ring",
		Column{Name: "protocol", Of: Given},
		Column{Name: "servers", Of: Given},
		Column{Name: "runs"},
		Column{Name: "converged", Doc: "runs that became one ideal ring within the limit"},
		Column{Name: "mean", Unit: "s", Digits: 1, Doc: "of the runs that converged"},
		Column{Name: "slowest", Unit: "s", Digits: 1, Doc: "of the runs that converged"},
		Column{Name: "verdict", Doc: "with our protocol, every run converges within 30 s"},
	)
	t.intervalsLast = true
	servers := Axis{Label: "servers", Log2: true}
	times := r.AddFigure("time", "Time to converge from scrambled lists, in the runs that converge", servers, Axis{Label: "mean time [s]", Log: true})
	times.Caption = "Only the runs that converged are counted. The next figure shows their share."
	shares := r.AddFigure("converged", "Runs that converge", servers, Axis{Label: "runs" + fractionUnit, FromZero: true, Percent: true})
	sizes := p.Ints("nodes")
	for i, proto := range protocols() {
		took, share := times.AddLine(proto.name, Ours, Curve), shares.AddLine(proto.name, Ours, Curve)
		for j, size := range sizes {
			pt := points[i*len(sizes)+j]
			if pt == nil || pt.Runs == 0 {
				continue
			}
			var mean, slowest, verdict any
			if len(pt.Seconds) > 0 {
				mean, slowest = EstimateOf(pt.Seconds).cell(), slices.Max(pt.Seconds)
				took.Add(float64(size), Mean(pt.Seconds))
			}
			if !proto.paper {
				verdict = Demand(len(pt.Seconds) == pt.Runs && slices.Max(pt.Seconds) <= bound, "%d of %d runs converged", len(pt.Seconds), pt.Runs)
			}
			t.Add(proto.name, size, pt.Runs, len(pt.Seconds), mean, slowest, verdict)
			share.Add(float64(size), float64(len(pt.Seconds))/float64(pt.Runs))
		}
	}
}
