package sim

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim/internal/portable"
)

// Swarm returns a random variant of the scenario s, derived from seed. The variant may omit any of the churn and fault
// entries. Rates, durations and probabilities are scaled up or down by a factor of up to three. Most variants also vary
// the finger table's base and the number of candidates for each finger. A variant has three or more servers, with 1, 2
// or 8 virtual nodes each, and some variants have the successor lists, routing table and gossip of chordd. If the
// scenario has repeated partitions, a variant may also get the partial network faults that the scenario lacks. If it
// stores records, a variant may write an older data format, and may have corrupt disks. The result is an ordinary
// scenario, so its YAML shows which values were chosen.
//
// A scenario with nights has different variants: they have 2 to 12 servers, keep the workload, and vary the absences.
// If they are peers, the variants with an odd seed work offline, and have additional outages and operations. Half of
// those have wrong clocks, and half have departures. Every third variant has slow candidates, and may starve peers.
//
// Some bugs appear only when one kind of fault is frequent and another is absent. Running a fixed scenario with many
// seeds would miss those bugs (Groce et al., "Swarm testing", ISSTA 2012).
func Swarm(s Scenario, seed uint64) Scenario {
	r := NewRand(seed, "swarm", 0)
	s.Seed = seed
	if s.IDs == IDsChosen { // random IDs are more varied, and take no time to choose
		s.IDs = IDsRandom
	}
	s.Churn, s.Faults, s.Workload = slices.Clone(s.Churn), slices.Clone(s.Faults), slices.Clone(s.Workload)
	if slices.ContainsFunc(s.Churn, func(c Churn) bool { return c.Kind == churnNights }) {
		s.drawPeers(r)
		if seed%2 == 1 && s.Node.PeerToPeer && s.Node.ForgetDead > 0 {
			s.drawOffline(NewRand(seed, "swarm-offline", 0))
		}
		if seed%3 == 1 && s.Node.ForgetDead > 0 {
			s.drawSlowPeers(NewRand(seed, "swarm-slow", 0))
		}
		return s
	}
	s.Faults = append(s.Faults, partialFaults(s.Faults, r)...)
	const missing = 0.25
	keep := func() bool { return r.Float64() >= missing }
	s.Churn = slices.DeleteFunc(s.Churn, func(Churn) bool { return !keep() })
	s.Faults = slices.DeleteFunc(s.Faults, func(Fault) bool { return !keep() })
	s.drawRing(r)
	least := s.Node.Successors + 2
	for i := range s.Churn {
		c := &s.Churn[i]
		c.Joins, c.Leaves, c.Crashes = c.Joins*factor(r, 3), c.Leaves*factor(r, 3), c.Crashes*factor(r, 3)
		if c.Kind == ChurnPoisson || c.Kind == ChurnGroups { // the other kinds have no floor
			c.Floor = min(max(c.Floor, least), s.Nodes)
		}
	}
	for i := range s.Faults {
		f := &s.Faults[i]
		lasted := f.For
		f.Every, f.For = stretched(r, f.Every), stretched(r, f.For)
		if s.Checks.Replies {
			f.For = min(f.For, lasted) // longer faults could overlap, and take away the quorum that this check presumes
		}
		if lasted > 0 {
			f.CrashAfter = time.Duration(float64(f.CrashAfter) / float64(lasted) * float64(f.For)).Truncate(time.Millisecond)
		}
		f.Probability = min(0.5, rounded(f.Probability*factor(r, 3)))
		if f.Count > 0 {
			f.Count = max(1, scaled(r, f.Count, 2))
		}
		if f.Count == 1 && f.Kind == FaultCut {
			f.Count = 2
		}
	}
	if keep() {
		s.Disk.SyncLatency = time.Duration(float64(5*time.Millisecond) * factor(r, 5)).Round(100 * time.Microsecond)
	}
	for i := range s.Workload {
		w := &s.Workload[i]
		w.Rate = rounded(w.Rate * factor(r, 3))
	}
	if keys := scaled(r, 100, 4); keep() {
		for i := range s.Workload {
			if w := &s.Workload[i]; w.Keys > 0 && !isCommand(w.Op) {
				w.Keys = keys // of all parts, or gets would ask for what nobody puts
			}
		}
	}
	if keep() {
		s.Node.FingerCandidates, s.Node.FingerBase = 1+r.IntN(s.Node.Successors), 2<<r.IntN(4)
		if s.Node.PlainLookups {
			s.Node.FingerCandidates = 1
		}
	}
	s.Faults = append(s.Faults, returnFaults(&s)...)
	s.Faults = append(s.Faults, downgrades(&s)...)
	s.Faults = append(s.Faults, corruptions(&s)...)
	return s
}

// downgrades draws the data format of a scenario that stores records. A quarter of the variants write format 7
// throughout, and another quarter switch between the formats.
func downgrades(s *Scenario) []Fault {
	if !s.hasData() || s.hasFault(faultDowngrade) || s.Checks.Serves > 0 {
		return nil
	}
	r, period := NewRand(s.Seed, "swarm-format", 0), max(s.Duration/20, time.Second)
	switch r.IntN(4) {
	case 0:
		return []Fault{{Kind: faultDowngrade}}
	case 1:
		return []Fault{{Kind: faultDowngrade, Every: period, For: stretched(r, period), Share: 0.5}}
	}
	return nil
}

// drawRing draws the ring's size and its number of virtual nodes per server. The total number of virtual nodes, on
// which the cost of a run depends, at most doubles unless the ring is very small.
func (s *Scenario) drawRing(r *Rand) {
	const fewest = 3
	vnodes := []int{1, 2, 8}[r.IntN(3)]
	most := max(2*fewest, min(2*s.Nodes, 2*s.Nodes*s.VNodes/vnodes))
	s.resize(int(fewest * portable.Pow(float64(most+1)/fewest, r.Float64())))
	s.VNodes = vnodes
	// A shorter list may name too few servers for a full replica set.
	s.Node.Successors = max(s.Node.Successors, (s.Node.Replicas-1)*vnodes)
	if s.Preset == PresetPaper {
		return
	}
	switch defaults := node.DefaultConfig(); r.IntN(4) {
	case 0:
		s.Node.Successors, s.Node.RoutingPeers, s.Gossip.On = max(defaults.Successors, s.Node.Successors), defaults.RoutingPeers, true
	case 1:
		s.Gossip.On = false
	}
}

// resize sets the number of servers, unless classes depend on it.
func (s *Scenario) resize(nodes int) {
	if len(s.Classes) == 0 {
		s.Nodes = nodes
	}
}

// partialFaults draws partial network faults of the kinds that faults lacks. They are as frequent and as long as its
// first repeated partition. Without such a partition, the scenario may not be meant to bear network faults.
func partialFaults(faults []Fault, r *Rand) (added []Fault) {
	i := slices.IndexFunc(faults, func(f Fault) bool { return f.Kind == FaultPartition && f.Every > 0 })
	if i < 0 {
		return nil
	}
	model := faults[i]
	for _, kind := range []string{FaultCut, FaultBridge, FaultMute, FaultDeaf} {
		if slices.ContainsFunc(faults, func(f Fault) bool { return f.Kind == kind }) || r.chance(0.5) {
			continue
		}
		f := Fault{Kind: kind, At: model.At, For: model.For, Every: model.Every, Until: model.Until, Count: 1}
		if kind == FaultCut {
			f.Count, f.OneWay = 2, r.chance(0.5)
		}
		if r.chance(0.25) {
			f.CrashAfter = f.For / 2
		}
		added = append(added, f)
	}
	return added
}

// factor draws a number between 1/most and most, as likely below 1 as above.
func factor(r *Rand, most float64) float64 { return portable.Pow(most, 2*r.Float64()-1) }

func scaled(r *Rand, n int, most float64) int { return int(math.Round(float64(n) * factor(r, most))) }

func stretched(r *Rand, d time.Duration) time.Duration {
	return time.Duration(float64(d) * factor(r, 3)).Round(100 * time.Millisecond)
}

// rounded keeps three digits: what was drawn is to be read by people.
func rounded(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64)
	return x
}

// Header summarizes the scenario's size, churn, faults and workload on one line.
func (s Scenario) Header() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s seed %d: %d nodes, %v", s.Name, s.Seed, s.Nodes, s.Duration)
	if s.VNodes > 1 {
		fmt.Fprintf(&b, "; %d vnodes each", s.VNodes)
	}
	if s.Node.WorkOffline {
		b.WriteString("; work-offline")
	}
	for _, c := range s.Churn {
		fmt.Fprintf(&b, "; %s", c.Kind)
		if c.Kind == ChurnPoisson {
			fmt.Fprintf(&b, " joins %.3g/s leaves %.3g/s crashes %.3g/s", c.Joins, c.Leaves, c.Crashes)
		}
	}
	for _, f := range s.Faults {
		fmt.Fprintf(&b, "; %s", f.Kind)
		if f.Every > 0 {
			fmt.Fprintf(&b, " every %v", f.Every)
		}
		if f.For > 0 {
			fmt.Fprintf(&b, " for %v", f.For)
		}
		if f.Probability > 0 {
			fmt.Fprintf(&b, " p %.3g", f.Probability)
		}
		if f.Count > 0 {
			fmt.Fprintf(&b, " of %d", f.Count)
		}
	}
	for _, w := range s.Workload {
		if w.Clients > 0 {
			fmt.Fprintf(&b, "; %s by %d clients", w.Op, w.Clients)
		} else {
			fmt.Fprintf(&b, "; %s %.3g/s", w.Op, w.Rate)
		}
		if w.Keys > 0 {
			fmt.Fprintf(&b, " of %d keys", w.Keys)
		}
	}
	return b.String()
}
