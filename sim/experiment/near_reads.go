package experiment

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

func nearReads() *Experiment {
	return &Experiment{
		Name:   "near-reads",
		Title:  "How much faster is a read from a nearby replica?",
		Source: "none",
		About: "Every key has three replicas, and random servers read random existing keys. Message delays come from the " +
			"simulator's model of Internet latencies. With gossip, the reading server knows the replicas and contacts " +
			"them directly: the nearest replica at consistency level one, and a majority at level quorum. Without " +
			"gossip, the server looks up the key's owner, and the owner performs the read. That lookup is iterative, " +
			"and its fingers ignore latency.\n\n" +
			"A server learns its distance to the peers that have answered its RPCs or gossip probes, so it knows most " +
			"distances after the warm-up. A quorum is two of three replicas.",
		Params: []Param{
			{"nodes", "servers in the ring", 1024, 256},
			{"sessions", "mean session lengths; 0 disables churn", []time.Duration{0}, []time.Duration{0}},
			{"keys", "keys written during the warm-up", 20_000, 2000},
			{"warmup", "virtual time before the measurement", 25 * time.Minute, 6 * time.Minute},
			{"duration", "measured virtual time", 2 * time.Minute, time.Minute},
			{"gets", "gets per server per second during the measurement", 1.0 / 5, 1.0 / 5},
			{"seeds", "independent runs", 3, 1},
		},
		Run: runNearReads,
	}
}

// readPoint is what one ring gives.
type readPoint struct {
	Session              time.Duration
	Gossip               bool
	Level                node.Level
	Gets, Failed, Missed int
	P50                  time.Duration
	P95, P99             tail
	RTT50                time.Duration // between two processes of the model
	Calls                float64       // about records, a get
}

func runNearReads(ctx context.Context, p Params, progress *Progress) (*Report, error) {
	sessions := p.Durations("sessions")
	levels := []node.Level{node.LevelOne, node.LevelQuorum, node.LevelAll}
	runs, err := seeded(ctx, p, progress, "ring", len(sessions)*2*len(levels), func(ctx context.Context, p Params, i int, at *Point) (readPoint, error) {
		pt := readPoint{Level: levels[i%len(levels)], Gossip: i/len(levels)%2 == 0, Session: sessions[i/len(levels)/2]}
		err := pt.measure(ctx, p, at)
		return pt, err
	})
	if runs == nil {
		return nil, err
	}
	r := &Report{}
	reportReads(r, started(runs))
	addParameters(r, sim.DefaultScenario().Node)
	r.Summary = summarize(r)
	return r, err
}

func (pt *readPoint) measure(ctx context.Context, p Params, at *Point) error {
	s := sim.DefaultScenario()
	s.Seed, s.Nodes = p.Seed, p.Int("nodes")
	s.Warmup = p.Duration("warmup")
	s.Duration = s.Warmup + p.Duration("duration")
	s.Gossip.On = pt.Gossip
	if pt.Session > 0 {
		s.Churn = []sim.Churn{{Kind: sim.ChurnSessions, On: sim.Distribution{Mean: pt.Session}, Return: sim.ReturnNew}}
	}
	keys := p.Int("keys")
	s.Workload = []sim.Workload{
		{Op: sim.OpPut, Keys: keys, Preload: s.Warmup / 4, From: s.Warmup / 4, Until: s.Warmup / 2, Rate: 1, Per: sim.PerGlobal},
		{Op: sim.OpGet, Keys: keys, From: s.Warmup, Rate: p.Float("gets"), Per: sim.PerNode, Level: pt.Level.String()},
	}
	at.Span(s.Duration)
	var world *sim.World
	var latency sim.Latency
	var before, calls uint64
	var took []float64
	_, err := sim.Run(ctx, s, sim.Observer{
		Prepare: func(o *sim.Options) { latency = o.Latency },
		Start: func(w *sim.World) {
			world = w
			w.At(s.Warmup, func() { before = readCalls(w) })
		},
		End: func(op *sim.Operation) {
			if op.Kind != sim.OpGet || op.Outcome == sim.Aborted {
				return
			}
			pt.Gets++
			calls = readCalls(world) - before
			switch {
			case op.Outcome != sim.Done:
				pt.Failed++
			case !op.Result.Found:
				pt.Missed++
			default:
				took = append(took, float64(op.Latency()))
			}
		},
		Tick: func(now time.Duration, stats sim.Stats) { at.At(now, stats.Steps) },
	})
	if err != nil {
		return fmt.Errorf("level %v, gossip %s: %w", pt.Level, yesNo(pt.Gossip), err)
	}
	pt.P50, pt.P95, pt.P99 = time.Duration(Quantile(took, 0.5)), sampleTail(took, 0.95), sampleTail(took, 0.99)
	pt.Calls = float64(calls) / float64(max(1, pt.Gets))
	pt.RTT50 = medianRoundTrip(latency, s.Nodes)
	return nil
}

// readCalls returns how many calls were made about records to be read.
func readCalls(w *sim.World) uint64 {
	stats := w.Stats()
	return stats.Requests[sim.MethodDo].Messages + stats.Requests[sim.MethodFetch].Messages
}

// medianRoundTrip returns the median over the pairs of the first processes, a thousand at most.
func medianRoundTrip(l sim.Latency, processes int) time.Duration {
	var trips []float64
	for i := range min(processes, 1000) {
		for j := range i {
			trips = append(trips, float64(l.OneWay(i, j, nil)+l.OneWay(j, i, nil)))
		}
	}
	return time.Duration(Quantile(trips, 0.5))
}

func reportReads(r *Report, settings [][]readPoint) {
	t := r.AddTable("gets", "Reads with and without gossip",
		Column{Name: "session", Unit: "min", Of: Given, Doc: "mean session length; 0 means no churn"},
		Column{Name: "level", Of: Given},
		Column{Name: "gossip", Of: Given},
		Column{Name: "gets", Doc: "total over all runs"},
		Column{Name: "failed"},
		Column{Name: "missed", Doc: "gets that did not find an existing key"},
		Column{Name: "p50", Head: "median", Unit: "ms", Doc: "of the gets that found their key"},
		Column{Name: "p95", Head: "95th percentile", Unit: "ms", Doc: "of the gets that found their key"},
		Column{Name: "p99", Head: "99th percentile", Unit: "ms", Doc: "of the gets that found their key"},
		Column{Name: "rtt", Head: "median round trip", Unit: "ms", Of: Given, Doc: "between two servers"},
		Column{Name: "ratio", Digits: 2, Doc: "median latency / median round trip"},
		Column{Name: "calls", Digits: 2, Doc: "data RPCs per get"},
		Column{Name: "verdict", Doc: "with gossip: no get misses, and the ratio is below 1 at level one and below 1.4 at level quorum"},
	)
	limits := map[node.Level]float64{node.LevelOne: 1, node.LevelQuorum: 1.4}
	t.intervalsLast = true
	for _, runs := range settings {
		pt, missed := runs[0], total(runs, func(pt readPoint) int { return pt.Missed })
		ratio := across(runs, func(pt readPoint) float64 { return float64(pt.P50) / float64(pt.RTT50) })
		var verdict any
		if limit, ok := limits[pt.Level]; ok && pt.Gossip {
			verdict = Demand(missed == 0 && ratio.Mean < limit, "%d gets missed, and the latency is %.2f times the median round trip; the limit is %.2f", missed, ratio.Mean, limit)
		}
		t.Add(pt.Session.Minutes(), pt.Level.String(), yesNo(pt.Gossip),
			total(runs, func(pt readPoint) int { return pt.Gets }), total(runs, func(pt readPoint) int { return pt.Failed }), missed,
			meanCell(runs, func(pt readPoint) float64 { return milli(pt.P50) }),
			tailAcross(runs, func(pt readPoint) tail { return pt.P95 }).cell(),
			tailAcross(runs, func(pt readPoint) tail { return pt.P99 }).cell(),
			meanCell(runs, func(pt readPoint) float64 { return milli(pt.RTT50) }), ratio.cell(),
			meanCell(runs, func(pt readPoint) float64 { return pt.Calls }), verdict)
	}
}
