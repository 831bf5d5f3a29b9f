package experiment

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// Of Li, Stribling, Morris, Kaashoek and Gil, INFOCOM 2005: Chord with fingers in base 2 at 40 bytes per node and
// second.
const (
	infocomBytes  = 40.0 // B/node/s
	infocomMedian = 226 * time.Millisecond
)

func churnP2PSim() *Experiment {
	return &Experiment{
		Name:   "churn-p2psim",
		Title:  "What do fast lookups cost under churn?",
		Source: "Li, Stribling, Morris, Kaashoek, Gil, INFOCOM 2005",
		About: "This experiment repeats the benchmark that the paper ran in its simulator, p2psim. About half of 1,024 " +
			"nodes are up at any time. Each stays for an exponentially distributed session with a mean of one hour, " +
			"crashes, and returns with a new identity after a downtime from the same distribution. Each node looks up " +
			"a random identifier every 600 s on average, and retries a failed lookup for up to 4 s. The run lasts six " +
			"hours, and the second half is measured. The cost is the traffic that a live node sends, counted as 20 " +
			"bytes per message plus 4 for each node that the message names. Performance is the median latency of " +
			"successful lookups. The experiment varies the interval of stabilization and finger updates.\n\n" +
			"Differences from the paper: the network is the Internet model, with a median round trip of 140 ms (156 " +
			"ms in the King data set that p2psim used). The RPC timeout is the peer's mean round-trip time plus four " +
			"deviations, instead of three round trips. The paper uses recursive lookups and chooses fingers by " +
			"proximity, as this experiment does in the mode called near. The mode called plain uses iterative lookups " +
			"and classic fingers, like the other experiments. Our nodes also contact known peers every 15 s to detect " +
			"a split ring, and the cost includes this traffic. Gossip messages are not simulated, so the total " +
			"includes an estimate of their cost.",
		Params: []Param{
			{"ways", "plain: iterative lookups, classic fingers; near: recursive lookups, each finger the nearest of 16 candidates", []string{wayPlain, wayNear}, []string{wayPlain, wayNear}},
			{"intervals", "intervals between stabilization rounds and between finger updates", seconds(4, 9, 18, 36, 72, 144, 288, 576), seconds(18, 144)},
			{"gossip", "gossip paces (the interval between probes); 0 disables gossip", []time.Duration{0}, []time.Duration{0, 30 * time.Second}},
			{"routing-peers", "maximum number of gossip members used for routing; 0 routes by fingers only", 0, 0},
			{"nodes", "total nodes, about half of which are up at a time", 1024, 256},
			{"session", "mean uptime, and mean downtime, of a node", time.Hour, time.Hour},
			{"duration", "virtual time; the second half is measured", 6 * time.Hour, time.Hour},
			{"lookups", "lookups per node per second", 1.0 / 600, 1.0 / 600},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runChurnP2PSim,
	}
}

// The ways of lookups.
const (
	wayPlain = "plain"
	wayNear  = "near"
)

func seconds(list ...int) (intervals []time.Duration) {
	for _, s := range list {
		intervals = append(intervals, time.Duration(s)*time.Second)
	}
	return intervals
}

func runChurnP2PSim(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	ways := p.Texts("ways")
	for _, way := range ways {
		if way != wayPlain && way != wayNear {
			return nil, fmt.Errorf(`the parameter "way" must be %q or %q, but is %q`, wayPlain, wayNear, way)
		}
	}
	var settings []p2psimSetting
	for _, way := range ways {
		for _, pace := range p.Durations("gossip") {
			for _, interval := range p.Durations("intervals") {
				settings = append(settings, p2psimSetting{way, pace, interval})
			}
		}
	}
	return grid(ctx, p, progress, "interval", len(settings),
		func(i int) sim.Scenario { return settings[i].scenario(p) },
		func(r *Report, runs [][]churnPoint) { reportChurnP2PSim(r, settings, runs) })
}

// p2psimSetting is one point of the sweep.
type p2psimSetting struct {
	way      string
	pace     time.Duration // of gossip, 0 without
	interval time.Duration
}

func (x p2psimSetting) scenario(p Params) sim.Scenario {
	s := onOff(p.Int("nodes"), sim.Distribution{Kind: sim.DistExponential, Mean: p.Duration("session")}, p.Duration("duration"))
	s.Name = "churn-p2psim"
	s.Node.StabilizeInterval, s.Node.FixFingersInterval, s.Node.RoutingPeers = x.interval, x.interval, p.Int("routing-peers")
	if x.pace > 0 {
		s.Gossip = sim.PacedGossip(x.pace)
		s.Gossip.On = true
	}
	s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: p.Float("lookups"), Per: sim.PerNode, Timeout: 4 * time.Second, Retries: 100}}
	if x.way == wayNear {
		s.Node.FingerCandidates, s.Workload[0].Style = 16, node.Recursive.String()
	}
	return s
}

// line returns what the settings that differ in the interval alone are called.
func (x p2psimSetting) line() string {
	if x.pace == 0 {
		return x.way
	}
	return fmt.Sprintf("%s, gossip at %v", x.way, x.pace)
}

// onOff returns the scenario of p2psim without lookups: nodes that route only, members for a time of the distribution
// and then away for such a time, after which they are others; the second half of the duration counts.
func onOff(nodes int, d sim.Distribution, duration time.Duration) sim.Scenario {
	s := sim.DefaultScenario()
	s.Nodes = nodes
	s.Duration, s.Warmup = duration, duration/2
	s.Series = duration / 100
	s.Node = paperNode(16)
	s.Node.MinTimeout = node.DefaultConfig().MinTimeout // p2psim's time-outs follow round trips too
	s.Churn = []sim.Churn{{Kind: sim.ChurnSessions, On: d, Off: d, Absent: 0.5, Return: sim.ReturnNew}}
	return s
}

func reportChurnP2PSim(r *Report, settings []p2psimSetting, runs [][]churnPoint) {
	t := r.AddTable("churn", "Latency and cost by stabilization interval",
		Column{Name: "way", Of: Given, Doc: "lookup mode"},
		Column{Name: "pace", Head: "gossip", Unit: "s", Of: Given, Doc: "gossip pace; 0 means no gossip"},
		Column{Name: "interval", Unit: "s", Of: Given, Doc: "time between stabilization rounds and between finger updates"},
		Column{Name: "bytes", Unit: "B/node/s", Digits: 1, Doc: "bytes sent per live node, including lookups but not gossip"},
		Column{Name: "spent", Head: "gossip", Of: Theory, Unit: "B/node/s", Digits: 1, Doc: "gossip traffic, estimated as 20 bytes per message plus 4 per node that a message names"},
		Column{Name: "total", Of: Theory, Unit: "B/node/s", Digits: 1},
		Column{Name: "search", Unit: "B/node/s", Digits: 1, Doc: "the portion of the bytes column that is spent on detecting a split ring, estimated from the whole run"},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "latency of lookups that returned an owner"},
		Column{Name: "mean", Unit: "ms"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms"},
		Column{Name: "path", Unit: "calls", Digits: 2},
		Column{Name: "timeouts", Digits: 3},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node, over all runs"},
		Column{Name: "failed", Doc: "lookups that returned no owner within 4 s, over all runs"},
		Column{Name: "failures", Head: "failed fraction", Digits: 5, Doc: "wrong or failed lookups"},
		Column{Name: "live", Head: "members", Doc: "mean number of live nodes"},
	)
	f := r.AddFigure("cost", "Latency against cost",
		Axis{Label: "bytes per node per second", Log: true}, Axis{Label: "median latency [ms]", FromZero: true})
	lines := map[string]*Line{}
	for _, x := range settings {
		if lines[x.line()] == nil {
			lines[x.line()] = f.AddLine(x.line()+" (ours)", Ours, Curve)
		}
	}
	f.AddLine("p2psim's Chord, base 2", Paper, Dots).Add(infocomBytes, milli(infocomMedian))
	best, failed := math.NaN(), math.NaN() // of the settings that cost no more than the paper's
	for i := range runs {
		if len(runs[i]) == 0 {
			continue
		}
		x := settings[i]
		spent := across(runs[i], func(pt churnPoint) float64 { return pt.Gossip })
		all := across(runs[i], func(pt churnPoint) float64 { return pt.Bytes + pt.Gossip })
		median := milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.P50 })
		failures := shareAcross(runs[i], 1, func(pt churnPoint) float64 { return pt.bad() / 1e4 })
		if all.Mean <= infocomBytes && !(best <= median.Mean) {
			best, failed = median.Mean, failures.Mean
		}
		t.Add(x.way, x.pace, x.interval, across(runs[i], func(pt churnPoint) float64 { return pt.Bytes }), spent, all, across(runs[i], func(pt churnPoint) float64 { return pt.Bytes * pt.Search }), median,
			milliseconds(runs[i], func(pt churnPoint) time.Duration { return pt.Mean }),
			tailAcross(runs[i], churnPoint.p99),
			across(runs[i], func(pt churnPoint) float64 { return pt.Hops.Mean() }),
			across(runs[i], func(pt churnPoint) float64 { return pt.Timeouts.Mean() }),
			total(runs[i], churnPoint.lookups),
			total(runs[i], func(pt churnPoint) int { return pt.Wrong }), total(runs[i], func(pt churnPoint) int { return pt.Failed }),
			failures, across(runs[i], func(pt churnPoint) float64 { return pt.Live }))
		lines[x.line()].AddEstimate(all.Mean, median)
	}
	compareP2PSim(r, best, failed)
}

// compareP2PSim sets the fastest setting that costs at most what the paper's does beside it.
func compareP2PSim(r *Report, best, failed float64) {
	t := r.AddTable("budget", "Best result within 40 bytes per node per second",
		Column{Name: "what"},
		Column{Name: "ours", Digits: 5},
		Column{Name: "paper", Of: Paper, Digits: 3},
		Column{Name: "verdict"},
	)
	t.Add("median latency [ms]", best, milli(infocomMedian), AtMost(0).Judge(best, milli(infocomMedian)))
	t.Add("failed fraction", failed, infocomFailed, AtMost(0).Judge(failed, infocomFailed))
}

// infocomFailed is the least fraction of failed lookups that INFOCOM 2005 has for Chord, where one in twenty pairs of
// nodes cannot talk, at 80 bytes per node and second; for a perfect network it prints none.
const infocomFailed = 0.029

func milli(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
