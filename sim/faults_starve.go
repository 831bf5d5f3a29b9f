package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/node"
)

// This file makes servers slow without stopping them. Others then give up on a server whose elections are still in progress.

// burst is how long a starved server runs at a time.
const burst = 10 * time.Millisecond

// starvation is a set of hosts that are paused after each burst, for up to longest.
type starvation struct {
	hosts   []*Host
	longest time.Duration
}

// starve starts a faultStarve.
func (r *runner) starve(f injection) func() {
	s := &starvation{f.hosts, 100 * time.Millisecond << f.rng.IntN(7)}
	end := during(&r.faults.starved, s, func() {})
	for _, h := range f.hosts {
		var cycle func()
		cycle = func() {
			if !slices.Contains(r.faults.starved, s) {
				return
			}
			resume := r.pause(injection{hosts: []*Host{h}})
			r.w.At(r.w.now+time.Duration(f.rng.Float64()*float64(s.longest)), func() {
				resume()
				r.w.At(r.w.now+burst, cycle)
			})
		}
		cycle()
	}
	return end
}

// hostLateness stands in for load.Lateness, which measures the real process. Peers learn of a starved server at once.
type hostLateness struct {
	r *runner
	h *Host
}

var _ lateness.Signal = hostLateness{}

// Grace implements lateness.Signal.
func (l hostLateness) Grace(peer string) (grace time.Duration) {
	for _, s := range l.r.faults.starved {
		if slices.ContainsFunc(s.hosts, func(h *Host) bool { return h == l.h || h.addr == peer }) || peer != "" && s.widespread() {
			grace = max(grace, min(10*s.longest, lateness.MaxGrace))
		}
	}
	return grace
}

func (s *starvation) widespread() bool { return len(s.hosts) >= 3 }

// Widespread implements lateness.Signal.
func (l hostLateness) Widespread() bool {
	return slices.ContainsFunc(l.r.faults.starved, (*starvation).widespread)
}

// Hear implements lateness.Signal.
func (hostLateness) Hear(string, time.Duration) {}

// CPU implements lateness.Signal.
func (l hostLateness) CPU() node.CPU {
	if l.Grace("") > 0 {
		return node.CPU{Measured: true, Starved: 1}
	}
	return node.CPU{Measured: true}
}

// slowElections starts a faultSlowElection. Of several such faults, the last that began counts.
func (r *runner) slowElections(f injection) func() {
	return during(&r.faults.slowElections, &f, func() {})
}

// delayCandidate is Options.electing. It blocks in half of the calls, for between 0.25 and 64 seconds.
func (r *runner) delayCandidate(h *Host) {
	if len(r.faults.slowElections) == 0 {
		return
	}
	if f := r.faults.slowElections[len(r.faults.slowElections)-1]; f.rng.chance(0.5) {
		least := 250 * time.Millisecond << f.rng.IntN(8)
		_ = hostRuntime{h}.Sleep(context.Background(), least+time.Duration(f.rng.Float64()*float64(least))) // the context never ends
	}
}
