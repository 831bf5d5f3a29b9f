package sim

import (
	"slices"
	"time"
)

// drawPeers is Swarm for a small ring whose servers all return. The number of virtual nodes, on which the cost of a
// run depends, stays within 24.
func (s *Scenario) drawPeers(r *Rand) {
	const fewest, most, missing = 2, 12, 0.25
	s.resize(fewest + r.IntN(most-fewest+1))
	s.VNodes = min([]int{1, 2, 8}[r.IntN(3)], max(1, 2*most/s.Nodes))
	s.Crash = []string{CrashMachine, CrashProcess}[r.IntN(2)]
	s.Start = []string{StartIdeal, StartJoin}[r.IntN(2)]
	if r.chance(missing / 2) {
		s.Gossip.On = false
	}
	s.Churn = slices.DeleteFunc(s.Churn, func(c Churn) bool { return c.Kind != churnNights && r.chance(missing) })
	s.Faults = slices.DeleteFunc(s.Faults, func(Fault) bool { return r.chance(missing) })
	for i := range s.Churn {
		c := &s.Churn[i]
		c.Within = stretched(r, c.Within)
		if c.Leave > 0 {
			c.Leave = float64(r.IntN(5)) / 4
		}
	}
	for i := range s.Faults {
		f := &s.Faults[i]
		f.Every = stretched(r, f.Every)
		if f.For > 0 {
			f.For = max(stretched(r, f.For), f.CrashAfter+time.Second)
		}
		if f.Count > 0 {
			f.Count += r.IntN(s.Nodes / 2)
		}
	}
}

// drawSlowPeers slows the candidates of forced elections down. In half of the variants, it also starves some peers once.
func (s *Scenario) drawSlowPeers(r *Rand) {
	s.Faults = append(s.Faults, Fault{Kind: faultSlowElection})
	if r.chance(0.5) {
		s.Faults = append(s.Faults, Fault{Kind: faultStarve, At: stretched(r, s.Duration/4), For: stretched(r, s.Duration/6), Count: 1 + r.IntN(s.Nodes)})
	}
}
