package experiment

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// What Li et al., INFOCOM 2005, have for OneHop (Gupta, Liskov, Rodrigues, NSDI 2004) among 1,024 nodes with sessions
// of an hour.
const (
	oneHopNodes  = 1024
	oneHopMedian = 160 * time.Millisecond // where the median round trip is 156 ms
)

// hopsWarmup outlasts a pass over the fingers and the pause after it, about eight minutes. The ring starts without a
// stale finger, so a shorter warm-up makes the lookups without gossip look too fast.
var hopsWarmup = Param{"warmup", "virtual time before the measurement", 10 * time.Minute, 10 * time.Minute}

func oneHop() *Experiment {
	return &Experiment{
		Name:   "one-hop",
		Title:  "How fast are lookups when every node knows all others?",
		Source: "Gupta, Liskov, Rodrigues, NSDI 2004; Li et al., INFOCOM 2005",
		About: "With gossip, every node knows all members, and a lookup goes directly to the owner. The experiment " +
			"compares these lookups with lookups that use only finger tables, in the same ring. Each node crashes " +
			"after an exponentially distributed session and is replaced immediately. Each looks up a random " +
			"identifier once a minute on average. The stretch of a lookup is its latency divided by the round-trip " +
			"time between its origin and the owner.\n\n" +
			"Differences from the papers: the papers' system, OneHop, sends each update once through a hierarchy of " +
			"nodes. Our gossip library, memberlist, retransmits each update about a dozen times per member. Gossip " +
			"messages are not simulated. The table estimates the cost of probes, responses, updates and full state " +
			"syncs as 20 bytes per message plus 4 for each node that the message names. A slower gossip pace costs " +
			"less but spreads updates later. The lookups without gossip are iterative, and their fingers ignore latency. " +
			"Latencies count only the correct lookups.",
		Params: []Param{
			{"nodes", "ring sizes", []int{1024, 4096}, []int{256}},
			{"sessions", "mean session lengths", []time.Duration{20 * time.Minute, time.Hour, 3 * time.Hour}, []time.Duration{time.Hour}},
			{"paces", "gossip paces (the interval between probes)", []time.Duration{time.Second}, []time.Duration{time.Second, 5 * time.Second}},
			{"quiet", "stabilization interval while the ring is unchanged; 0 disables the backoff", paperNode(16).StabilizeQuiet, paperNode(16).StabilizeQuiet},
			{"routing-peers", "maximum number of gossip members used for routing; 0 routes by fingers only", paperNode(16).RoutingPeers, paperNode(16).RoutingPeers},
			{"matrix", "file of round-trip times to use instead of the Internet model", "", ""},
			{"duration", "measured virtual time", 20 * time.Minute, 4 * time.Minute},
			{"lookups", "lookups per node per second", 1.0 / 60, 1.0 / 10},
			hopsWarmup,
			{"seeds", "independent runs", 3, 1},
		},
		Run: runOneHop,
	}
}

// hopPoint is what one ring gives.
type hopPoint struct {
	Nodes                int
	Session              time.Duration
	Gossip               sim.Gossip
	Right, Wrong, Failed int
	AtOnce               float64 // share of the right lookups that took at most one call
	P50                  time.Duration
	P95, P99             tail
	Stretch50, Stretch95 float64
	Timeouts, Hops       float64
	Bytes, Spent         float64 // sent per live process and second, without gossip; what gossip comes to
}

func (pt hopPoint) lookups() int     { return pt.Right + pt.Wrong + pt.Failed }
func (pt hopPoint) wrong() int       { return pt.Wrong }
func (pt hopPoint) failed() int      { return pt.Failed }
func (pt hopPoint) once() float64    { return 100 * pt.AtOnce }
func (pt hopPoint) calls() float64   { return pt.Hops }
func (pt hopPoint) silent() float64  { return pt.Timeouts }
func (pt hopPoint) median() float64  { return milli(pt.P50) }
func (pt hopPoint) p95() tail        { return pt.P95 }
func (pt hopPoint) traffic() float64 { return pt.Bytes }

func runOneHop(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	sizes, sessions, paces := p.Ints("nodes"), p.Durations("sessions"), p.Durations("paces")
	runs, err := seeded(ctx, p, progress, "ring", len(sizes)*len(sessions)*(len(paces)+1), func(ctx context.Context, p Params, i int, at *Point) (hopPoint, error) {
		gossip := sim.DefaultGossip()
		if at := i % (len(paces) + 1); at < len(paces) {
			gossip = sim.PacedGossip(paces[at])
			gossip.On = true
		}
		i /= len(paces) + 1
		return measureHops(ctx, p, sizes[i/len(sessions)], sessions[i%len(sessions)], gossip, p.Duration("quiet"), p.Int("routing-peers"), at)
	})
	if runs == nil {
		return nil, err
	}
	r := &Report{}
	reportHops(r, p, started(runs))
	addParameters(r, hopsConfig(p.Duration("quiet"), p.Int("routing-peers")))
	r.Summary = summarize(r)
	return r, err
}

func hopsConfig(quiet time.Duration, peers int) node.Config {
	c := paperNode(16)
	c.MinTimeout = node.DefaultConfig().MinTimeout
	c.StabilizeQuiet, c.RoutingPeers = quiet, peers
	return c
}

func measureHops(ctx context.Context, p Params, nodes int, session time.Duration, gossip sim.Gossip, quiet time.Duration, peers int, at *Point) (hopPoint, error) {
	s := sim.DefaultScenario()
	s.Seed, s.Nodes = p.Seed, nodes
	s.Warmup = p.Duration("warmup")
	s.Duration = s.Warmup + p.Duration("duration")
	s.Node = hopsConfig(quiet, peers)
	s.Gossip = gossip
	s.Churn = []sim.Churn{{Kind: sim.ChurnSessions, On: sim.Distribution{Mean: session}, Return: sim.ReturnNew}}
	s.Workload = []sim.Workload{{Op: sim.OpLookup, Rate: p.Float("lookups"), Per: sim.PerNode}}
	if file := p.Text("matrix"); file != "" {
		s.Network.Latency = sim.LatencySpec{Model: sim.LatencyMatrix, File: file}
	}
	at.Span(s.Duration)
	var latency sim.Latency
	var took, stretch []float64
	once := 0
	res, err := sim.Run(ctx, s, sim.Observer{
		Prepare: func(o *sim.Options) { latency = o.Latency },
		End: func(op *sim.Operation) {
			if op.Outcome != sim.Done || op.Begin < s.Warmup {
				return
			}
			if op.Hops+op.Timeouts <= 1 { // an origin that owns the identifier needs no RPC
				once++
			}
			took = append(took, float64(op.Latency()))
			if rtt := roundTrip(latency, op.From, op.Owner); rtt > 0 {
				stretch = append(stretch, float64(op.Latency())/float64(rtt))
			}
		},
		Tick: func(now time.Duration, stats sim.Stats) { at.At(now, stats.Steps) },
	})
	if err != nil {
		return hopPoint{}, fmt.Errorf("%d nodes, sessions of %v: %w", nodes, session, err)
	}
	t := &res.Totals
	pt := hopPoint{
		Nodes: nodes, Session: session, Gossip: gossip,
		Right: t.Lookups.Right, Wrong: t.Lookups.Wrong, Failed: t.Lookups.Failed,
		AtOnce: float64(once) / float64(max(1, len(took))),
		P50:    time.Duration(Quantile(took, 0.5)), P95: sampleTail(took, 0.95), P99: sampleTail(took, 0.99),
		Stretch50: Quantile(stretch, 0.5), Stretch95: Quantile(stretch, 0.95),
		Timeouts: t.Lookups.Timeouts.Mean(), Hops: t.Lookups.Hops.Mean(),
		Bytes: t.BytesPerNode(),
	}
	if gossip.On {
		pt.Spent = s.Gossip.Cost(nodes, float64(t.Joins)/t.Measured.Seconds(), float64(t.Crashes)/t.Measured.Seconds()).Total()
	}
	return pt, nil
}

// roundTrip returns the round trip between a process and the owner that its lookup found, 0 if that is itself. The
// models ask nobody for chance.
func roundTrip(l sim.Latency, from int, owner ring.Ref) time.Duration {
	to := hostOf(owner)
	if to == from {
		return 0
	}
	return l.OneWay(from, to, nil) + l.OneWay(to, from, nil)
}

// hostOf returns the number of the host of a node of a simulation.
func hostOf(n ring.Ref) int {
	number, err := strconv.Atoi(strings.TrimPrefix(n.Addr, "n"))
	if err != nil {
		panic(err)
	}
	return number
}

func reportHops(r *Report, p Params, settings [][]hopPoint) {
	t := r.AddTable("lookups", "Lookups with and without gossip",
		Column{Name: "nodes", Of: Given},
		Column{Name: "session", Unit: "min", Of: Given, Doc: "mean session length"},
		Column{Name: "gossip", Of: Given, Doc: "gossip pace"},
		Column{Name: "lookups", Doc: "total over all runs"},
		Column{Name: "wrong", Doc: "lookups that returned a wrong node"},
		Column{Name: "failed"},
		Column{Name: "once", Head: "one hop", Unit: "%", Digits: 2, Doc: "share of correct lookups that took at most one RPC"},
		Column{Name: "hops", Head: "calls", Digits: 2},
		Column{Name: "timeouts", Digits: 4},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "p95", Head: "95th percentile", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms", Doc: "of the correct lookups"},
		Column{Name: "stretch50", Head: "median stretch", Digits: 3, Doc: "latency / round-trip time to the owner"},
		Column{Name: "stretch95", Head: "95th percentile of stretch", Digits: 3},
		Column{Name: "bytes", Unit: "B/node/s", Digits: 1, Doc: "traffic, excluding gossip"},
		Column{Name: "spent", Head: "gossip", Of: Theory, Unit: "B/node/s", Digits: 1, Doc: "gossip traffic, estimated as 20 bytes per message plus 4 per node that a message names"},
		Column{Name: "total", Of: Theory, Unit: "B/node/s", Digits: 1},
		Column{Name: "verdict", Doc: "with a gossip pace of 1 s or less: median stretch at most 1.05, 95th percentile at most 1.5, and no wrong lookup. " +
			"Wrong lookups are allowed with a matrix file, because a live node whose round trip exceeds the RPC timeout is treated as dead"},
	)
	t.intervalsLast = true
	f := r.AddFigure("latency", "Median lookup latency", Axis{Label: "nodes", Log2: true}, Axis{Label: "ms", FromZero: true})
	lines := map[bool]*Line{true: f.AddLine("by gossip", Ours, Curve), false: f.AddLine("by fingers", Ours, Curve)}
	if p.Text("matrix") == "" {
		f.AddLine("OneHop in p2psim", Paper, Dots).Add(oneHopNodes, milli(oneHopMedian))
	}
	longest, paces := slices.Max(p.Durations("sessions")), p.Durations("paces")
	f.Caption = fmt.Sprintf("Our mean sessions last %v. Those of OneHop last an hour, on a network with a median round trip of 156 ms.", longest)
	for _, runs := range settings {
		pt, wrong := runs[0], total(runs, hopPoint.wrong)
		stretch50 := across(runs, func(pt hopPoint) float64 { return pt.Stretch50 })
		stretch95 := across(runs, func(pt hopPoint) float64 { return pt.Stretch95 })
		var verdict any
		pace := "no"
		if pt.Gossip.On {
			pace = pt.Gossip.Probe.String()
		}
		if pt.Gossip.On && pt.Gossip.Probe <= time.Second {
			ok := wrong == 0 || p.Text("matrix") != ""
			verdict = Demand(ok && stretch50.Mean <= 1.05 && stretch95.Mean <= 1.5, "%d wrong, stretch %.3f and %.3f", wrong, stretch50.Mean, stretch95.Mean)
		}
		t.Add(pt.Nodes, pt.Session.Minutes(), pace, total(runs, hopPoint.lookups), wrong, total(runs, hopPoint.failed),
			meanCell(runs, hopPoint.once), meanCell(runs, hopPoint.calls), meanCell(runs, hopPoint.silent),
			meanCell(runs, hopPoint.median), tailAcross(runs, hopPoint.p95).cell(), tailAcross(runs, func(pt hopPoint) tail { return pt.P99 }).cell(),
			stretch50.cell(), stretch95.cell(), meanCell(runs, hopPoint.traffic),
			meanCell(runs, func(pt hopPoint) float64 { return pt.Spent }),
			meanCell(runs, func(pt hopPoint) float64 { return pt.Bytes + pt.Spent }), verdict)
		if pt.Session == longest && (!pt.Gossip.On || pt.Gossip.Probe == paces[0]) {
			lines[pt.Gossip.On].AddEstimate(float64(pt.Nodes), across(runs, hopPoint.median))
		}
	}
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
