package experiment

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/internal/nearestrank"
)

// This file contains what the report of a run begins with: the headline, the histogram of hops and the ring.

func runHeadline(res *sim.Result) string {
	t := &res.Totals
	var parts []string
	if n := t.Lookups.Done(); n > 0 {
		text := fmt.Sprintf("%s of %s lookups found the correct owner", percent(float64(t.Lookups.Right)/float64(n)), groupDigits(int64(n)))
		if t.Lookups.Hops.Count() > 0 {
			text += fmt.Sprintf(", with a mean of %.1f hops and a median latency of %s ms", t.Lookups.Hops.Mean(), millisText(nearestrank.Percentile(t.Lookups.Latency, 50)))
		}
		parts = append(parts, text+".")
		if t.Lookups.Skipped > 0 {
			parts = append(parts, fmt.Sprintf("If the true owner is paused or unreachable, the correct owner is the one among the reachable nodes; %s found the true owner.", percent(strictShare(&t.Lookups))))
		}
	}
	if done, all := operations(t); all > 0 {
		parts = append(parts, fmt.Sprintf("%s of %s operations on keys succeeded.", percent(float64(done)/float64(all)), groupDigits(int64(all))))
	}
	if res.Keys.Written > 0 {
		parts = append(parts, keysText(res))
	}
	if len(parts) == 0 {
		return fmt.Sprintf("No operation finished. Each server sent %.3g messages per second.", t.MessagesPerNode())
	}
	return strings.Join(parts, " ")
}

// millisText formats microseconds as milliseconds. It keeps two digits of a short latency, which would round to 0.
func millisText(micros int64) string {
	if micros < 10_000 {
		return significant(float64(micros)/1000, 2)
	}
	return groupDigits((micros + 500) / 1000)
}

// addHops draws the distribution of hops beside the mean that the Chord paper predicts.
func addHops(r *Report, res *sim.Result) {
	t := &res.Totals
	hops := t.Lookups.Hops
	nodes := t.NodeSeconds / t.Measured.Seconds() * float64(res.Scenario.VNodes)
	if hops.Count() == 0 || !(nodes >= 1) {
		return
	}
	f := r.AddFigure("hops", "Hops per lookup", Axis{Label: "hops (successful RPCs)"}, Axis{Label: "share of lookups" + fractionUnit, FromZero: true, Percent: true})
	bars, top := f.AddLine("lookups", Ours, Bars), 0.0
	half := math.Log2(nodes) / 2
	for n := range max(len(hops), int(half)+2) {
		share := 0.0
		if n < len(hops) {
			share = float64(hops[n]) / float64(hops.Count())
		}
		bars.Add(float64(n), share)
		f.X.Ticks, top = append(f.X.Ticks, Tick{float64(n), strconv.Itoa(n)}), max(top, share)
	}
	theory := f.AddLine(fmt.Sprintf("½ log2 N = %.1f", half), Theory, Curve)
	theory.Add(half, 0)
	theory.Add(half, 1.1*top)
	f.Caption = fmt.Sprintf("The mean is %.2f hops. For N = %s nodes, the Chord paper predicts ½ log₂ N = %.2f hops with fingers alone. "+
		"Successor lists, gossip and several virtual nodes per server shorten lookups.", hops.Mean(), groupDigits(int64(math.Round(nodes))), half)
}

// addRing draws the nodes at their positions, and the fingers of one of them.
func addRing(r *Report, state sim.RingState) {
	if state.Nodes == 0 {
		return
	}
	f := r.AddFigure("ring", "The ring at the end of the run",
		Axis{Label: "position on the ring, clockwise from the top" + fractionUnit}, Axis{Label: "distance from the center of the picture"})
	f.round = true
	add := func(l *Line, id ring.ID) { l.Add(float64(binary.BigEndian.Uint64(id[:]))/(1<<64), 1) }
	right, stale := f.AddLine("correct successor", Ours, Dots), f.AddLine("wrong successor", Ours, Dots)
	for _, n := range state.Sample {
		if n.Stale {
			add(stale, n.ID)
		} else {
			add(right, n.ID)
		}
	}
	if len(state.Fingers) > 0 {
		fingers := f.AddLine("fingers of "+state.Sample[0].ID.Short(), Ours, Curve)
		add(fingers, state.Sample[0].ID)
		for _, finger := range state.Fingers {
			add(fingers, finger.ID)
		}
	}
	f.Caption = fmt.Sprintf("Each dot is a node, and identifiers increase clockwise. Nodes with a wrong successor, before any heal period: %s of %s. "+
		"Fingers that the successor list covers are not drawn.", groupDigits(int64(state.Stale)), groupDigits(int64(state.Nodes)))
	if len(state.Sample) < state.Nodes {
		f.Caption += fmt.Sprintf(" The picture shows a sample of %s nodes.", groupDigits(int64(len(state.Sample))))
	}
}
