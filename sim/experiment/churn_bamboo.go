package experiment

import (
	"context"
	"time"

	"github.com/chordkv/chord/sim"
)

// bambooSession is the shortest median session in the paper by Rhea, Geels, Roscoe and Kubiatowicz.
const bambooSession = 84 * time.Second

func churnBamboo() *Experiment {
	return &Experiment{
		Name:   "churn-bamboo",
		Title:  "How short can sessions be before lookups fail?",
		Source: "Rhea, Geels, Roscoe, Kubiatowicz, USENIX 2004",
		About: "A session is the time for which a node stays up. Each of 1,000 nodes crashes after an exponentially " +
			"distributed session and is replaced immediately, so the ring keeps its size. The median session varies " +
			"from three hours down to 1.4 minutes. Nodes stabilize every second, without backoff. Each node looks up " +
			"a random identifier every 10 s on average.\n\n" +
			"The paper ran three DHT implementations in the ModelNet network emulator. With sessions below 23 " +
			"minutes, FreePastry failed most lookups, and MIT's Chord completed them but took seconds. Bamboo handled " +
			"sessions of 1.4 minutes with less than 900 bytes per node per second.\n\n" +
			"Differences from the paper: there are no queues and no message loss. Message sizes are estimated as in " +
			"the p2psim simulator: 20 bytes per message, plus 4 for each node that the message names. Real messages " +
			"are several times larger, so our bytes cannot be compared with Bamboo's. The network is " +
			"the Internet model, with a median round trip of 140 ms.",
		Params: []Param{
			{
				"sessions", "median session lengths",
				append([]time.Duration{bambooSession}, minutes(3, 6, 12, 23, 47, 94, 180)...),
				[]time.Duration{bambooSession, 23 * time.Minute},
			},
			{"nodes", "nodes in the ring", 1000, 150},
			{"duration", "measured virtual time", 20 * time.Minute, 4 * time.Minute},
			{"warmup", "virtual time before the measurement", 10 * time.Minute, 3 * time.Minute},
			{"lookups", "lookups per node per second", 0.1, 0.1},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runChurnBamboo,
	}
}

func minutes(list ...int) (times []time.Duration) {
	for _, m := range list {
		times = append(times, time.Duration(m)*time.Minute)
	}
	return times
}

func runChurnBamboo(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	medians := p.Durations("sessions")
	return grid(ctx, p, progress, "session", len(medians), func(i int) sim.Scenario {
		s := measured(p, "churn-bamboo")
		s.Node = routing(s.Node.Successors)
		s.Churn = []sim.Churn{{
			Kind: sim.ChurnSessions, Return: sim.ReturnNew, On: sim.Distribution{Kind: sim.DistExponential, Median: medians[i]},
		}}
		s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: p.Float("lookups"), Per: sim.PerNode}}
		return s
	}, func(r *Report, runs [][]churnPoint) { reportChurnBamboo(r, medians, runs) })
}

func reportChurnBamboo(r *Report, medians []time.Duration, runs [][]churnPoint) {
	t := r.AddTable("churn", "Lookups by median session length",
		Column{Name: "session", Head: "median session", Unit: "min", Of: Given, Digits: 1},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "right", Unit: "%", Digits: 3, Doc: "lookups that returned the correct owner"},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node, over all runs"},
		Column{Name: "failed", Doc: "lookups that returned no owner within 10 s, over all runs"},
		Column{Name: "mean", Unit: "ms", Doc: "latency of lookups that returned an owner"},
		Column{Name: "p50", Head: "median", Unit: "ms"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms"},
		Column{Name: "path", Unit: "calls", Digits: 2},
		Column{Name: "timeouts", Digits: 2},
		Column{Name: "bytes", Unit: "B/node/s", Digits: 0, Doc: "bytes sent per live node, including lookups"},
		Column{Name: "paper", Of: Paper, Doc: "what the paper reports: the lookup latency of MIT's Chord implementation, or the traffic of the Bamboo DHT"},
		Column{Name: "verdict_right", Head: "right", Doc: "at least 99% correct"},
		Column{Name: "verdict", Doc: "the median latency is below one second"},
	)
	f := r.AddFigure("latency", "Lookup latency by median session length",
		Axis{Label: "median session [min]", Log: true}, Axis{Label: "latency [ms]", FromZero: true})
	mean, p99 := f.AddLine("mean", Ours, Curve), f.AddLine("99th percentile", Ours, Curve)
	g := r.AddFigure("right", "Lookups that return the correct owner", Axis{Label: "median session [min]", Log: true}, Axis{Label: "correct [%]"})
	right := g.AddLine("ours", Ours, Curve)
	for i, session := range medians {
		if len(runs[i]) == 0 {
			continue
		}
		ok := shareAcross(runs[i], 100, func(pt churnPoint) float64 { return 100 * float64(pt.Right) / float64(pt.lookups()) })
		average := milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.Mean })
		median := milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.P50 })
		high := tailAcross(runs[i], churnPoint.p99)
		bytes := across(runs[i], func(pt churnPoint) float64 { return pt.Bytes })
		paper, verdict := any(nil), Demand(median.Mean < 1000, "median %.0f ms", median.Mean)
		switch {
		case session == bambooSession:
			paper = "seconds; < 900 B/node/s"
		case session < 23*time.Minute:
			paper = "seconds"
		}
		t.Add(session, total(runs[i], churnPoint.lookups), ok,
			total(runs[i], func(pt churnPoint) int { return pt.Wrong }), total(runs[i], func(pt churnPoint) int { return pt.Failed }),
			average, median, high,
			across(runs[i], func(pt churnPoint) float64 { return pt.Hops.Mean() }),
			across(runs[i], func(pt churnPoint) float64 { return pt.Timeouts.Mean() }),
			bytes, paper, Demand(ok.Mean >= 99, "%.3f%%", ok.Mean), verdict)
		mean.AddEstimate(session.Minutes(), average)
		p99.AddEstimate(session.Minutes(), high)
		right.AddEstimate(session.Minutes(), ok)
	}
}
