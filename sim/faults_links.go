package sim

import (
	"cmp"
	"slices"
)

// This file injects the partial network faults, in which servers disagree about which servers are reachable.

// positions maps the number of each host to its index in hosts.
func positions(hosts []*Host) map[int]int {
	index := make(map[int]int, len(hosts))
	for i, h := range hosts {
		index[h.Number()] = i
	}
	return index
}

// cutLinks cuts links among the given hosts, or among all hosts if the fault selects none.
func (r *runner) cutLinks(f injection) func() {
	index, draw, all := positions(f.hosts), f.rng.Uint64(), !f.selects()
	// rank gives each link a fixed random number, so that hosts that join later need no special treatment.
	rank := func(a, b int) float64 {
		link := uint64(min(a, b))<<32 | uint64(max(a, b))
		return float64(scramble(draw^scramble(link))>>11) / (1 << 53)
	}
	ends := r.members
	if !all {
		ends = nil
		for _, h := range f.hosts {
			ends = append(ends, h.Number())
		}
	}
	limit := cutLimit(ends, rank, cmp.Or(f.Probability, 1))
	affects := func(from, to int) bool {
		i, okFrom := index[from]
		j, okTo := index[to]
		if all {
			i, j = from, to
		} else if !okFrom || !okTo {
			return false
		}
		return (i < j || !f.OneWay) && rank(from, to) <= limit
	}
	if f.OneWay {
		return r.w.net.BlockCalls(affects)
	}
	return r.w.net.CutLinks(affects)
}

// selects reports whether the fault names or draws the servers that it affects.
func (f *Fault) selects() bool { return len(f.Nodes) > 0 || f.Count > 0 || f.Share > 0 || f.Group > 0 }

// cutLimit returns the rank up to which links are cut. That is the probability, unless no link among the given hosts
// would then be cut.
func cutLimit(numbers []int, rank func(a, b int) float64, probability float64) float64 {
	if len(numbers) < 2 {
		return probability
	}
	lowest := 1.0
	for i, a := range numbers {
		for _, b := range numbers[:i] {
			lowest = min(lowest, rank(a, b))
			if lowest <= probability {
				return probability
			}
		}
	}
	return lowest
}

// bridge splits the other members into two sides of equal size, which reach only their own side and the bridges. A host
// that is not a member yet gets its side from its number.
func (r *runner) bridge(f injection) func() {
	isBridge := positions(f.hosts)
	others := slices.DeleteFunc(r.draw(r.members, len(r.members), f.rng.Uint64()), func(h *Host) bool { return slices.Contains(f.hosts, h) })
	index := positions(others)
	side := func(number int) int {
		if i, ok := index[number]; ok {
			return i % 2
		}
		return number % 2
	}
	return r.w.net.CutLinks(func(a, b int) bool {
		_, bridgeA := isBridge[a]
		_, bridgeB := isBridge[b]
		return !bridgeA && !bridgeB && side(a) != side(b)
	})
}

// blockOutbound makes the calls of hosts fail. The hosts still answer calls.
func (r *runner) blockOutbound(f injection) func() {
	index := positions(f.hosts)
	return r.w.net.BlockCalls(func(from, _ int) bool {
		_, affected := index[from]
		return affected
	})
}

// blockInbound makes the calls to hosts fail. The hosts still get the responses to their own calls.
func (r *runner) blockInbound(f injection) func() {
	index := positions(f.hosts)
	return r.w.net.BlockCalls(func(_, to int) bool {
		_, affected := index[to]
		return affected
	})
}

// crashDuring schedules the crash of Fault.CrashAfter. It returns a function that ends the fault, by calling end, and
// then restarts the server.
func (r *runner) crashDuring(f injection, end func()) func() {
	if f.CrashAfter == 0 || len(f.hosts) == 0 {
		return end
	}
	restart := func() {}
	cancel := r.w.At(r.w.Now()+f.CrashAfter, func() { restart = r.crashHosts(injection{hosts: f.hosts[:1]}) })
	return func() {
		cancel()
		end()
		restart()
	}
}
