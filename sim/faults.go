package sim

import (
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
	loss       []*override
	duplicate  []*override
	late       []*override
	clocks     []*clockFault
	ends       []*func() // of all that is under way
	unbearable int       // faults under way that suspend Checks.Serves

	corruptions []func() // inject the corrupt blocks that wait for a recovery
}

// override is a probability for all messages that holds instead of the network's.
type override struct{ probability float64 }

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

// inject starts a fault and schedules its end.
func (r *runner) inject(f Fault, rng *Rand, effects *faultEffects) {
	hosts := r.victims(f, rng)
	hit := effects.occur(max(len(hosts), len(f.Nodes), f.Count))
	for range r.immediateHits(f, hosts) {
		hit()
	}
	if f.Kind == FaultScramble {
		r.scramble(f, rng)
		return
	}
	if f.Kind == faultCorrupt {
		r.corruptDisks(hosts, rng, hit)
		return
	}
	begins := map[string]func(f Fault, hosts []*Host, rng *Rand) (end func()){
		FaultPartition: r.partition, FaultOneWay: r.mute, FaultLoss: r.lose, FaultDuplicate: r.duplicate,
		FaultSlow: r.slow, FaultDisk: r.slowDisks, FaultFull: r.fillDisks, FaultPause: r.pause, FaultClock: r.setClocks,
		FaultLate: r.delayRequests, FaultStall: r.stall, FaultCut: r.cutLinks, FaultBridge: r.bridge, FaultMute: r.blockOutbound, FaultDeaf: r.blockInbound,
		faultDowngrade: r.downgrade, faultReject: r.reject,
	}
	// With no member to draw, a partition splits all machines in halves, which tests a ring that restarts divided.
	drawnPartition := f.Kind == FaultPartition && (f.Count > 0 || f.Share > 0)
	end := func() {}
	switch {
	case f.selects() && len(hosts) == 0 && !drawnPartition: // several kinds would take an empty list for all servers
	case f.Kind == FaultCrash:
		end = r.crashHosts(f, hosts, effects.emptied)
	case f.Kind == FaultRolling:
		end = r.rollingRestart(f, hosts, effects.emptied)
	case f.Kind == FaultRollback:
		end = r.rollBack(f, hosts, hit)
	default:
		end = r.crashDuring(f, hosts, begins[f.Kind](f, hosts, rng))
	}
	unbearable := 1
	if slices.Contains(bearableFaults, f.Kind) {
		unbearable = 0
	}
	r.faults.unbearable += unbearable
	number, note := -1, strconv.Itoa(len(hosts))+" servers"
	if len(hosts) == 1 {
		number, note = hosts[0].Number(), ""
	}
	if f.Kind != FaultCrash { // of which the hosts concerned tell themselves
		r.event(f.Kind, number, note)
	}
	ended := func() {
		end()
		r.faults.unbearable -= unbearable
		if f.Kind != FaultCrash {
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
		count = max(1, int(f.Share*float64(len(r.members))+0.5))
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
		for i := range r.hosts {
			if r.group(i) == f.Group {
				hosts = append(hosts, r.w.Host(i))
			}
		}
	case count > 0:
		hosts = r.draw(r.effectiveCount(f.Kind, count), rng.Uint64())
	}
	return hosts
}

// effectiveCount adjusts a number of random victims with which a fault would separate no servers.
func (r *runner) effectiveCount(kind string, count int) int {
	switch kind {
	case FaultCut:
		return max(count, 2)
	case FaultPartition, faultReject:
		return max(1, min(count, len(r.remaining())-1))
	case FaultBridge:
		return max(1, min(count, len(r.remaining())-2))
	}
	return count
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

// stall keeps the programs that run on hosts from finishing.
func (r *runner) stall(_ Fault, hosts []*Host, _ *Rand) func() {
	s := &slowness{hosts: hosts}
	r.faults.stalls = append(r.faults.stalls, s)
	return func() { r.faults.stalls = slices.DeleteFunc(r.faults.stalls, func(o *slowness) bool { return o == s }) }
}

func (r *runner) stalled(h *Host) bool {
	return slices.ContainsFunc(r.faults.stalls, func(s *slowness) bool { return slices.Contains(s.hosts, h) })
}

// mute makes the messages of hosts vanish.
func (r *runner) mute(_ Fault, hosts []*Host, _ *Rand) func() {
	add := func(n int32) {
		r.faults.mutes += int(n)
		for _, h := range hosts {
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
func (r *runner) lose(f Fault, _ []*Host, _ *Rand) func() {
	return setOverride(&r.faults.loss, f.Probability, r.s.Network.Loss, r.w.Net().SetLoss)
}

// duplicate sets how many requests arrive twice.
func (r *runner) duplicate(f Fault, _ []*Host, _ *Rand) func() {
	return setOverride(&r.faults.duplicate, f.Probability, r.s.Network.Duplicate, r.w.Net().SetDuplicate)
}

func setOverride(all *[]*override, probability, normal float64, set func(p float64)) func() {
	o := &override{probability}
	*all = append(*all, o)
	set(probability)
	return func() {
		*all = slices.DeleteFunc(*all, func(p *override) bool { return p == o })
		if n := len(*all); n > 0 {
			set((*all)[n-1].probability)
		} else {
			set(normal)
		}
	}
}

// slow makes the messages of hosts take longer.
func (r *runner) slow(f Fault, hosts []*Host, _ *Rand) func() {
	return r.slowDown(&r.faults.slow, f, hosts, (*Host).SetSlow)
}

// slowDisks makes the synced writes of hosts take longer.
func (r *runner) slowDisks(f Fault, hosts []*Host, _ *Rand) func() {
	return r.slowDown(&r.faults.slowDisks, f, hosts, func(h *Host, factor float64) {
		h.SetSlowDisk(factor)
		h.expediteSyncs()
	})
}

// fillDisks leaves no room on the disks of hosts.
func (r *runner) fillDisks(_ Fault, hosts []*Host, _ *Rand) func() {
	add := func(n int32) {
		for _, h := range hosts {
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
func (r *runner) slowDown(all *[]*slowness, f Fault, hosts []*Host, set func(h *Host, factor float64)) func() {
	if len(hosts) == 0 {
		hosts = slices.Clone(r.w.Hosts())
	}
	update := func() {
		for _, h := range hosts {
			factor := 1.0
			for _, s := range *all {
				if slices.Contains(s.hosts, h) {
					factor *= s.factor
				}
			}
			set(h, factor)
		}
	}
	s := &slowness{hosts, f.Factor}
	*all = append(*all, s)
	update()
	return func() {
		*all = slices.DeleteFunc(*all, func(q *slowness) bool { return q == s })
		update()
	}
}

// pause makes processes stand still.
func (r *runner) pause(_ Fault, hosts []*Host, _ *Rand) func() {
	var paused []*Host
	var epochs []int32
	for _, h := range hosts {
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
func (r *runner) crashHosts(f Fault, hosts []*Host, emptied *Effect) func() {
	var down []*Host
	for _, h := range hosts {
		if r.crash(h, f.Return != ReturnNew) {
			down = append(down, h)
		}
	}
	return func() {
		for _, h := range down {
			if f.Return == ReturnEmpty {
				r.returnEmpty(h, nil, emptied)
			} else {
				r.comeBack(h, f.Return)
			}
		}
	}
}

// setClocks makes the clocks of hosts wrong, or all clocks if there are no hosts. If several faults affect a clock, the
// one that began last applies.
func (r *runner) setClocks(f Fault, hosts []*Host, _ *Rand) func() {
	if len(hosts) == 0 {
		hosts = slices.Clone(r.w.Hosts())
	}
	c := &clockFault{hosts: hosts, began: r.w.Now(), offset: f.Offset, drift: f.Drift}
	r.faults.clocks = append(r.faults.clocks, c)
	r.updateClocks(hosts)
	return func() {
		r.faults.clocks = slices.DeleteFunc(r.faults.clocks, func(o *clockFault) bool { return o == c })
		r.updateClocks(hosts)
	}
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
