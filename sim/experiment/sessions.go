package experiment

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/sim"
)

// sessionModel is a distribution of the time that a node is a member, and of the time that it is away.
type sessionModel struct {
	name, source string
	d            sim.Distribution
	target       float64 // fraction of lookups that must be right; 0: none
}

func sessionModels() []sessionModel {
	return []sessionModel{
		{"exponential-1h", "mean 1 h, the classic benchmark", sim.Distribution{Kind: sim.DistExponential, Mean: time.Hour}, 0.9999},
		{"exponential-40min", "median 40 min, the same as weibull", sim.Distribution{Kind: sim.DistExponential, Median: 40 * time.Minute}, 0},
		{"pareto", "alpha 1, minimum 30 min, median 1 h (p2psim)", sim.Distribution{Kind: sim.DistPareto, Shape: 1, Scale: 30 * time.Minute}, 0},
		{"weibull", "k 0.5, lambda 5,000 s, median 40 min (KAD)", sim.Distribution{Kind: sim.DistWeibull, Shape: 0.5, Scale: 5000 * time.Second}, 0.999},
		{"weibull-debian", "k 0.38, lambda 42.4 min, median 16 min (BitTorrent)", sim.Distribution{Kind: sim.DistWeibull, Shape: 0.38, Scale: 2544 * time.Second}, 0},
	}
}

func sessions() *Experiment {
	return &Experiment{
		Name:   "sessions",
		Title:  "Does the distribution of session lengths matter?",
		Source: "Stutzbach and Rejaie, IMC 2006; Steiner, En-Najjary, Biersack, ToN 2009",
		About: "A session is the time for which a node stays up. Most experiments draw session lengths from an " +
			"exponential distribution. Real systems have many more short sessions and a few very long ones, which " +
			"fits a Weibull distribution with shape 0.3 to 0.6. Here each of 1,024 nodes is up for a time drawn from " +
			"the distribution, crashes, is down for another such time, and returns with a new identity. The run lasts " +
			"six hours, and the second half is measured. Nodes stabilize every 5 s, and each looks up a random " +
			"identifier every 10 s on average, without retries.\n\n" +
			"The papers measured sessions but not lookups, so the targets are our own: 99.99% correct lookups with " +
			"exponential one-hour sessions, and 99.9% with the sessions measured in the KAD file-sharing network.",
		Params: []Param{
			{"models", "session length distributions", modelNames(), []string{"exponential-1h", "weibull"}},
			{"interval", "interval between stabilization rounds and between finger updates", 5 * time.Second, 5 * time.Second},
			{"nodes", "total nodes, about half of which are up at a time", 1024, 200},
			{"duration", "virtual time; the second half is measured", 6 * time.Hour, 30 * time.Minute},
			{"lookups", "lookups per node per second", 0.1, 0.1},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runSessions,
	}
}

func modelNames() (names []string) {
	for _, m := range sessionModels() {
		names = append(names, m.name)
	}
	return names
}

func runSessions(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	var models []sessionModel
	for _, name := range p.Texts("models") {
		m, err := findModel(name)
		if err != nil {
			return nil, err
		}
		models = append(models, m)
	}
	return grid(ctx, p, progress, "model", len(models), func(i int) sim.Scenario {
		s := onOff(p.Int("nodes"), models[i].d, p.Duration("duration"))
		s.Name = "sessions"
		s.Node.StabilizeInterval, s.Node.FixFingersInterval = p.Duration("interval"), p.Duration("interval")
		s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: p.Float("lookups"), Per: sim.PerNode}}
		return s
	}, func(r *Report, runs [][]churnPoint) { reportSessions(r, models, runs) })
}

func findModel(name string) (sessionModel, error) {
	for _, m := range sessionModels() {
		if m.name == name {
			return m, nil
		}
	}
	return sessionModel{}, fmt.Errorf("there is no session model named %q; the models are %s", name, strings.Join(modelNames(), ", "))
}

func reportSessions(r *Report, models []sessionModel, runs [][]churnPoint) {
	t := r.AddTable("sessions", "Lookups by session length distribution",
		Column{Name: "model", Of: Given},
		Column{Name: "source", Head: "description", Of: Given},
		Column{Name: "live", Head: "members", Doc: "mean number of live nodes"},
		Column{Name: "crashes", Head: "crashes per node per hour", Digits: 2},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node, over all runs"},
		Column{Name: "failed", Doc: "lookups that returned no owner within 10 s, over all runs"},
		Column{Name: "right", Unit: "%", Digits: 4, Doc: "lookups that returned the correct owner"},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "latency of lookups that returned an owner"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms"},
		Column{Name: "timeouts", Digits: 4},
		Column{Name: "bytes", Unit: "B/node/s", Digits: 0},
		Column{Name: "verdict", Doc: "the share of correct lookups meets our target"},
	)
	f := r.AddFigure("timeouts", "RPCs to dead nodes by crash rate",
		Axis{Label: "crashes per node per hour", FromZero: true}, Axis{Label: "timeouts per lookup", FromZero: true})
	for i, m := range models {
		if len(runs[i]) == 0 {
			continue
		}
		right := shareAcross(runs[i], 100, func(pt churnPoint) float64 { return 100 * float64(pt.Right) / float64(pt.lookups()) })
		crashes := across(runs[i], func(pt churnPoint) float64 { return pt.departuresPerHour() })
		silent := across(runs[i], func(pt churnPoint) float64 { return pt.Timeouts.Mean() })
		verdict := any(nil)
		if m.target > 0 {
			verdict = Demand(right.Mean >= 100*m.target, "%.4f%%, at least %.5g%%", right.Mean, 100*m.target)
		}
		t.Add(m.name, m.source, across(runs[i], func(pt churnPoint) float64 { return pt.Live }), crashes, total(runs[i], churnPoint.lookups),
			total(runs[i], func(pt churnPoint) int { return pt.Wrong }), total(runs[i], func(pt churnPoint) int { return pt.Failed }),
			right, milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.P50 }),
			tailAcross(runs[i], churnPoint.p99), silent,
			across(runs[i], func(pt churnPoint) float64 { return pt.Bytes }), verdict)
		f.AddLine(m.name, Ours, Dots).AddEstimate(crashes.Mean, silent)
	}
}
