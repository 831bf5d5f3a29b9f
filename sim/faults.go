package sim

import (
	"math"
	"slices"
	"strconv"
	"time"
)

// faultState is what is wrong at the moment by the doing of Scenario.Faults.
type faultState struct {
	partitions []*partition // in the order in which they began
	mutes      int          // faults of that kind
	slow       []*slowness
	slowDisks  []*slowness
	stalls     []*slowness
	downgrades []*slowness
	loss       []*float64 // probabilities that override the network's
	duplicate  []*float64
	late       []*float64
	clocks     []*clockFault
	ends       []*func() // of all that is under way
	unbearable int       // faults under way that suspend Checks.Serves

	starved       []*starvation
	slowElections []*injection

	corruptions []func() // inject the corrupt blocks that wait for a recovery
}

// slowness is a set of hosts whose messages, or synced writes, take longer.
type slowness struct {
	hosts  []*Host
	factor float64
}

// clockFault is a set of hosts whose clocks are wrong.
type clockFault struct {
	hosts         []*Host
	began, offset time.Duration
	drift         float64
}

// startFaults schedules what goes wrong. Each entry has its own stream of chance.
func (r *runner) startFaults() {
	for i, f := range r.s.Faults {
		rng := NewRand(r.s.Seed, "fault", i)
		end := until(f.Until, r.s.Duration)
		effects := r.newFaultEffects(i, f)
		var occur func(t time.Duration)
		occur = func(t time.Duration) {
			if t >= end {
				return
			}
			r.w.At(t, func() {
				if r.calm {
					return
				}
				r.inject(f, rng, effects)
				if f.Every > 0 {
					occur(t + gap(rng, f.Every))
				}
			})
		}
		if f.Every > 0 {
			occur(f.At + gap(rng, f.Every))
		} else {
			occur(f.At)
		}
	}
}

// injection is one occurrence of a fault.
type injection struct {
	Fault
	hosts   []*Host // the selected servers
	rng     *Rand
	hit     func()  // counts a server as affected, for the kinds that take effect later
	emptied *Effect // nil unless disks are to be emptied
}

// inject starts a fault and schedules its end.
func (r *runner) inject(f Fault, rng *Rand, effects *faultEffects) {
	kind, hosts := f.kind(), r.victims(f, rng)
	in := injection{f, hosts, rng, effects.occur(max(len(hosts), len(f.Nodes), f.Count)), effects.emptied}
	for range r.immediateHits(f, hosts) {
		in.hit()
	}
	if kind.instant {
		kind.start(r, in)
		return
	}
	end := func() {}
	// If the selected servers are missing, the fault does not start, because an empty list often means all servers.
	if len(hosts) > 0 || !f.selects() || kind.halves && (f.Count > 0 || f.Share > 0) {
		end = r.crashDuring(in, kind.start(r, in))
	}
	unbearable := 1
	if kind.bearable {
		unbearable = 0
	}
	r.faults.unbearable += unbearable
	number, note := -1, strconv.Itoa(len(hosts))+" servers"
	if len(hosts) == 1 {
		number, note = hosts[0].Number(), ""
	}
	if !kind.ownEvents {
		r.event(f.Kind, number, note)
	}
	ended := func() {
		end()
		r.faults.unbearable -= unbearable
		if !kind.ownEvents {
			r.event(f.Kind+"-end", number, note)
		}
	}
	handle := &ended
	r.faults.ends = append(r.faults.ends, handle)
	if f.For > 0 {
		r.w.At(r.w.Now()+f.For, func() {
			if i := slices.Index(r.faults.ends, handle); i >= 0 {
				r.faults.ends = slices.Delete(r.faults.ends, i, i+1)
				ended()
			}
		})
	}
}

// endFaults ends everything that is under way.
func (r *runner) endFaults() {
	ends := r.faults.ends
	r.faults.ends = nil
	for _, end := range ends {
		(*end)()
	}
}

// victims returns the hosts that a fault hits. Those drawn are members; those named may be anything.
func (r *runner) victims(f Fault, rng *Rand) []*Host {
	count := f.Count
	if f.Share > 0 {
		count = max(1, int(math.Round(f.Share*float64(len(r.members)))))
	}
	var hosts []*Host
	switch {
	case len(f.Nodes) > 0:
		for _, n := range f.Nodes {
			if n < len(r.hosts) {
				hosts = append(hosts, r.w.Host(n))
			}
		}
	case f.Group > 0:
		replaced := func(h *Host) bool { return r.hosts[h.Number()].epoch > 0 && r.goneForGood(h.Number()) }
		hosts = slices.DeleteFunc(r.group(f.Group), replaced) // their absence would count as a gap
	case count > 0:
		kind := f.kind()
		if kind.spares > 0 {
			count = min(count, len(r.remaining())-kind.spares)
		}
		hosts = r.draw(r.members, max(1, kind.least, count), rng.Uint64())
	}
	return hosts
}

// remaining returns the numbers of the hosts whose servers run or will return.
func (r *runner) remaining() []int {
	var numbers []int
	for i, st := range r.hosts {
		if st.phase != phaseAway || st.returns {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// during adds a fault to a list of those under way, and returns the function that removes it. It calls changed after
// each of the two.
func during[T any](list *[]*T, fault *T, changed func()) (end func()) {
	*list = append(*list, fault)
	changed()
	return func() {
		*list = slices.DeleteFunc(*list, func(other *T) bool { return other == fault })
		changed()
	}
}

// stall keeps the programs that run on hosts from finishing.
func (r *runner) stall(f injection) func() {
	return during(&r.faults.stalls, &slowness{hosts: f.hosts}, func() {})
}

func (r *runner) stalled(h *Host) bool {
	return slices.ContainsFunc(r.faults.stalls, func(s *slowness) bool { return slices.Contains(s.hosts, h) })
}

// mute makes the messages of hosts vanish.
func (r *runner) mute(f injection) func() {
	add := func(n int32) {
		r.faults.mutes += int(n)
		for _, h := range f.hosts {
			st := &r.hosts[h.Number()]
			st.mutes += n
			r.w.Net().Mute(h, st.mutes > 0)
		}
	}
	add(1)
	return func() {
		add(-1)
		r.healNet()
	}
}

// lose sets how many messages are lost. Of several such faults the last that began counts.
func (r *runner) lose(f injection) func() {
	return setOverride(&r.faults.loss, f.Probability, r.s.Network.Loss, r.w.Net().SetLoss)
}

// duplicate sets how many requests arrive twice.
func (r *runner) duplicate(f injection) func() {
	return setOverride(&r.faults.duplicate, f.Probability, r.s.Network.Duplicate, r.w.Net().SetDuplicate)
}

func setOverride(all *[]*float64, probability, normal float64, set func(p float64)) func() {
	return during(all, &probability, func() {
		if n := len(*all); n > 0 {
			set(*(*all)[n-1])
		} else {
			set(normal)
		}
	})
}

// slow makes the messages of hosts take longer.
func (r *runner) slow(f injection) func() {
	return r.slowDown(&r.faults.slow, f.Factor, f.hosts, (*Host).SetSlow)
}

// slowDisks makes the synced writes of hosts take longer.
func (r *runner) slowDisks(f injection) func() {
	return r.slowDown(&r.faults.slowDisks, f.Factor, f.hosts, func(h *Host, factor float64) {
		h.SetSlowDisk(factor)
		h.expediteSyncs()
	})
}

// fillDisks leaves no room on the disks of hosts.
func (r *runner) fillDisks(f injection) func() {
	add := func(n int32) {
		for _, h := range f.hosts {
			st := &r.hosts[h.Number()]
			st.fills += n
			h.SetFullDisk(st.fills > 0)
		}
	}
	add(1)
	return func() { add(-1) }
}

// slowDown makes something take longer at hosts; at all hosts if none is hit. The factors of several such faults
// multiply.
func (r *runner) slowDown(all *[]*slowness, by float64, hosts []*Host, set func(h *Host, factor float64)) func() {
	if len(hosts) == 0 {
		hosts = slices.Clone(r.w.Hosts())
	}
	return during(all, &slowness{hosts, by}, func() {
		for _, h := range hosts {
			factor := 1.0
			for _, s := range *all {
				if slices.Contains(s.hosts, h) {
					factor *= s.factor
				}
			}
			set(h, factor)
		}
	})
}

// pause makes processes stand still.
func (r *runner) pause(f injection) func() {
	var paused []*Host
	var epochs []int32
	for _, h := range f.hosts {
		if st := &r.hosts[h.Number()]; st.phase != phaseAway {
			st.pauses++
			h.Pause()
			paused, epochs = append(paused, h), append(epochs, st.epoch)
		}
	}
	return func() {
		for i, h := range paused {
			st := &r.hosts[h.Number()]
			if st.epoch != epochs[i] {
				continue // its process has ended, and with it the pause
			}
			if st.pauses--; st.pauses == 0 {
				h.Resume()
			}
		}
	}
}

// crashHosts crashes servers and restarts them when the fault ends.
func (r *runner) crashHosts(f injection) func() {
	var down []*Host
	for _, h := range f.hosts {
		if r.crash(h, f.Return != ReturnNew) {
			down = append(down, h)
		}
	}
	return func() {
		for _, h := range down {
			if f.Return == ReturnEmpty {
				r.returnEmpty(h, nil, f.emptied)
			} else {
				r.comeBack(h, f.Return)
			}
		}
	}
}

// setClocks makes the clocks of hosts wrong, or all clocks if there are no hosts. If several faults affect a clock, the
// one that began last applies.
func (r *runner) setClocks(f injection) func() {
	if len(f.hosts) == 0 {
		f.hosts = slices.Clone(r.w.Hosts())
	}
	c := &clockFault{hosts: f.hosts, began: r.w.Now(), offset: f.Offset, drift: f.Drift}
	return during(&r.faults.clocks, c, func() { r.updateClocks(f.hosts) })
}

// updateClocks corrects the clocks of hosts, and then applies all current faults in order.
func (r *runner) updateClocks(hosts []*Host) {
	for _, h := range hosts {
		h.SetClock(0, 0)
	}
	for _, c := range r.faults.clocks {
		for _, h := range c.hosts {
			t := h.trait()
			t.offset, t.since, t.drift = c.offset, c.began, c.drift
		}
	}
}
