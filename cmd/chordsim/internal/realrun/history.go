package realrun

import (
	"bytes"
	"slices"
	"time"

	"github.com/chordkv/chord/sim"
)

// history is what was observed in a run, real or simulated.
type history struct {
	scenario sim.Scenario
	ops      []*sim.Operation // in the order in which they were due
	samples  []rpcCounts      // at sampleTimes
	keys     sim.KeyState     // at the end; in a real run, according to Run.readBack
}

// sampleTimes divides the measured part of a run into the intervals of its time series.
func sampleTimes(s sim.Scenario) (times []time.Duration) {
	for at := s.Warmup; at < s.Duration; at += s.Series {
		times = append(times, at)
	}
	return append(times, s.Duration)
}

// rpcCounts holds the RPCs that all servers have answered so far, by their names in the metrics of chordd.
type rpcCounts map[string]float64

func simulatedRPCs(s sim.Stats) rpcCounts {
	answered := func(m sim.Method) float64 { return float64(s.Answers[m].Messages) }
	return rpcCounts{
		"Neighbors": answered(sim.MethodNeighbors), "Route": answered(sim.MethodRoute), "Hello": answered(sim.MethodHello),
		"Notify": answered(sim.MethodNotify) + answered(sim.MethodChanged),
		"Grant":  answered(sim.MethodGrant), "Settle": answered(sim.MethodSettle),
		"Digest": answered(sim.MethodDigest), "Outline": answered(sim.MethodOutline), "Name": answered(sim.MethodName),
	}
}

// markStale sets the field Stale of each successful get.
func markStale(ops []*sim.Operation) {
	puts := map[string][]*sim.Operation{}
	for _, op := range ops {
		if op.Kind == sim.OpPut {
			puts[string(op.Key)] = append(puts[string(op.Key)], op)
		}
	}
	for _, op := range ops {
		if op.Kind == sim.OpGet && op.Outcome == sim.Done {
			op.Stale = stale(op, puts[string(op.Key)])
		}
	}
}

// stale reports whether a get missed a put that had been acknowledged before the get began, or returned a value that
// was never written. The values of puts are unique, so an old value is detected even if it carries a new version.
func stale(get *sim.Operation, puts []*sim.Operation) bool {
	source := slices.IndexFunc(puts, func(put *sim.Operation) bool { return bytes.Equal(put.Value, get.Result.Value) })
	for _, put := range puts {
		if put.Outcome != sim.Done || put.End >= get.Begin {
			continue
		}
		overwritten := source >= 0 && puts[source].Outcome == sim.Done && puts[source].End < put.Begin
		if !get.Result.Found || overwritten || put.Result.Version.Newer(get.Result.Version) {
			return true
		}
	}
	return get.Result.Found && source < 0
}

func failed(op *sim.Operation) bool {
	return op.Outcome == sim.Failed || op.Outcome == sim.Unknown || op.Stale
}

// measure returns the metrics, by name, between the samples with the given indexes.
func (h *history) measure(first, last int) map[string]float64 {
	times, m := sampleTimes(h.scenario), map[string]float64{}
	count := func(name string, applies bool) {
		if applies {
			m[name]++
		}
	}
	var hops, lookupRPCs float64
	for _, op := range h.ops {
		switch {
		case op.Begin < times[first] || op.Begin >= times[last] || op.Outcome == sim.Aborted || op.Preload:
		case op.Kind == sim.OpLookup:
			m["lookups"]++
			count("lookups_failed", failed(op))
			if !failed(op) {
				hops += float64(op.Hops)
			}
			if !recursive(h.scenario.Workload[op.Workload]) {
				lookupRPCs += float64(op.Hops)
			}
		default:
			m["operations"]++
			count("failed", failed(op))
			count("stale", op.Stale)
			count("slow", !failed(op) && op.Latency() > time.Second)
		}
	}
	m["keys"], m["lost"], m["unavailable"] = float64(h.keys.Written), float64(h.keys.Lost), float64(h.keys.Unavailable)
	m["hops"] = hops / (m["lookups"] - m["lookups_failed"])

	seconds := (times[last] - times[first]).Seconds()
	rate := func(methods ...string) (sum float64) {
		for _, method := range methods {
			sum += h.samples[last][method] - h.samples[first][method]
		}
		return sum / seconds
	}
	m["ring_rpcs"] = rate("Neighbors", "Notify", "Route") - lookupRPCs/seconds
	m["election_rpcs"] = rate("Grant", "Settle")
	m["repair_rpcs"] = rate("Digest", "Outline", "Name")
	m["hello_rpcs"] = rate("Hello")
	return m
}
