package sim

import (
	"cmp"
	"slices"
	"time"
)

// This file is what a run knows of its hosts, and how processes come and go.

// phase is where the process of a host is in its life.
type phase uint8

const (
	phaseAway    phase = iota // there is none
	phaseJoining              // it looks for its place in the ring
	phaseMember               // it is a member
	phaseLeaving              // it hands over, and still serves
)

// account is what the run knows of a host.
type account struct {
	phase   phase
	returns bool  // of a host that is away: its process will be back, and is left to whoever took it down
	crashed bool  // of a host that is away for good: it has not handed its data over
	again   bool  // of a process that leaves: it is to come back as soon as it is gone
	resumes bool  // of a process that leaves: it will be back after a downtime
	member  int32 // index into members, -1 if it is not there
	epoch   int32 // how often its process has ended
	pauses  int32 // how many faults pause it now
	mutes   int32 // and make it mute
	fills   int32 // and fill its disk

	overnight bool // the machine is off for the night, so the end of another absence does not start it
}

// rested is a host whose process never comes back.
type rested struct {
	number int
	since  time.Duration
}

// restTime is how long the machine of a process that is gone for good stays silent before a newcomer uses it: until
// nobody tries to reach the old one any more.
const restTime = 15 * time.Minute

// adopt begins to keep account of a host. Hosts are adopted in the order of their numbers.
func (r *runner) adopt(h *Host) {
	r.hosts = append(r.hosts, account{member: -1})
	r.separate(h)
}

// newcomer returns a host for an additional server of a class; see Churn.Class.
func (r *runner) newcomer(class string) *Host {
	place := r.seatOf(r.s.classIndex(class), len(r.hosts))
	return r.freeHost(place, func(other seat) bool { return other.class == place.class })
}

// replacement returns a host for a new server that takes the place of the one on old.
func (r *runner) replacement(old *Host) *Host {
	name := old.serverName()
	h := r.freeHost(old.seat, func(other seat) bool { return other == old.seat })
	if r.observer.Member != nil {
		r.replaced[h.serverName()] = name
	}
	return h
}

// freeHost returns a host that has rested and whose place fits, or else a new host in the given place.
func (r *runner) freeHost(place seat, fits func(seat) bool) *Host {
	for i := 0; i < len(r.resting) && r.w.Now()-r.resting[i].since >= restTime; {
		h := r.w.Host(r.resting[i].number)
		if !fits(h.seat) {
			i++
			continue
		}
		r.resting = slices.Delete(r.resting, i, i+1)
		if !slices.Contains(r.needed(), h.Number()) {
			h.Replace()
			return h
		}
	}
	h := r.w.AddHost()
	r.install(h, place)
	r.adopt(h)
	return h
}

// join starts the process of a host that is away and lets it look for the ring until it is a member. It asks a few
// members, as one who looks a well-known name up: addresses that were good when the process ended may all be dead by
// now.
func (r *runner) join(h *Host, kind string) {
	if !h.positioned {
		r.position(h)
	}
	st := &r.hosts[h.Number()]
	st.phase, st.returns, st.crashed = phaseJoining, false, false
	r.meter.joining(h, +1)
	r.traceMember(h, TraceJoin)
	r.disturbed()
	if r.replicas != nil {
		r.replicas.changed()
	}
	epoch := st.epoch
	seeds := r.pickSeeds(h)
	r.w.Go(func() {
		if r.hosts[h.Number()].epoch != epoch {
			return // it has crashed before it began
		}
		var err error
		if len(seeds) > 0 {
			err = h.Join(seeds...)
		} else {
			err = h.Restart()
		}
		if st := &r.hosts[h.Number()]; err == nil && st.epoch == epoch {
			r.admit(h)
			r.meter.joining(h, -1)
			r.meter.event(h, countJoin)
			r.event(kind, h.Number(), "")
		}
	})
}

// seedCount is how many members a process that joins is told of.
const seedCount = 5

// pickSeeds draws members, or if there are none, processes that look for the ring too, or are about to be back: who
// knows of nobody begins a ring of its own.
func (r *runner) pickSeeds(h *Host) []*Host {
	var seeds []*Host
	for range min(seedCount, len(r.members)) {
		seeds = append(seeds, r.w.Host(r.members[r.seeds.IntN(len(r.members))]))
	}
	for i := range r.hosts {
		if len(r.members) > 0 || len(seeds) == seedCount {
			break
		}
		if st := &r.hosts[i]; i != h.Number() && (st.phase == phaseJoining || st.phase == phaseAway && st.returns) {
			seeds = append(seeds, r.w.Host(i))
		}
	}
	return seeds
}

// renewSeeds gives a joining server some of the current members as seeds, if its own seeds can no longer lead it to a
// ring. A real server gets the same effect by resolving a DNS name before each attempt.
func (r *runner) renewSeeds(h *Host) {
	if h.Number() >= len(r.hosts) || r.hosts[h.Number()].phase != phaseJoining || len(r.members) == 0 {
		return
	}
	t := h.trait()
	for _, addr := range t.seeds {
		number, _ := numberOf(addr)
		// A seed that has never been in the ring does not count, because such servers may know only each other.
		if st := &r.hosts[number]; st.phase == phaseMember || (st.phase == phaseJoining || st.returns) && r.w.hosts[number].trait().wasPart {
			return
		}
	}
	for _, seed := range r.pickSeeds(h) {
		t.seeds, t.named = append(t.seeds, seed.addr), nil
	}
}

// admit counts a process among the members.
func (r *runner) admit(h *Host) {
	st := &r.hosts[h.Number()]
	st.phase = phaseMember
	st.member = int32(len(r.members))
	r.members = append(r.members, h.Number())
	r.meter.alive(h, +1)
	r.membersChanged()
}

// serving returns the numbers of the hosts that have clients. With Config.WorkOffline, that includes the peers that have
// restarted, and are still looking for their ring.
func (r *runner) serving() []int {
	if !r.s.Node.WorkOffline {
		return r.members
	}
	numbers := slices.Clone(r.members)
	for i, h := range r.w.hosts {
		if r.hosts[i].phase == phaseJoining && h.Running() && h.trait().wasPart {
			numbers = append(numbers, i)
		}
	}
	return numbers
}

// dismiss takes a process off the members that get work.
func (r *runner) dismiss(st *account) {
	if st.member < 0 {
		return
	}
	last := len(r.members) - 1
	moved := r.members[last]
	r.members[st.member] = moved
	r.hosts[moved].member = st.member
	r.members = r.members[:last]
	st.member = -1
	r.membersChanged()
}

// draw returns count of the given hosts, all if there are fewer, chosen uniformly: those whose numbers come first in an order that
// the draw decides. Thus the same draw chooses the same processes in two runs in which nearly the same ones are
// members, in whatever order they joined.
func (r *runner) draw(numbers []int, count int, draw uint64) []*Host {
	type ranked struct {
		rank   uint64
		number int
	}
	all := make([]ranked, 0, len(numbers))
	for _, n := range numbers {
		all = append(all, ranked{scramble(draw ^ scramble(uint64(n)+golden)), n})
	}
	slices.SortFunc(all, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.rank, b.rank), a.number-b.number) })
	var hosts []*Host
	for _, m := range all[:min(count, len(all))] {
		hosts = append(hosts, r.w.Host(m.number))
	}
	return hosts
}

// crash ends the process of a host at once. It does nothing, and reports so, if there is none.
func (r *runner) crash(h *Host, returns bool) bool {
	st := &r.hosts[h.Number()]
	if st.phase == phaseAway {
		return false
	}
	r.forget(h)
	if r.s.Crash == CrashProcess {
		h.Kill()
	} else {
		h.Crash()
	}
	r.ended(h, returns)
	st.crashed = !returns
	st.again = false // otherwise the server would skip the downtime after its next leave
	r.meter.event(h, countCrash)
	r.traceMember(h, TraceCrash)
	r.event("crash", h.Number(), "")
	return true
}

// forget tells the oracle that the nodes of a host's process are no more. One that was just joining may have answered
// for its arc, because its neighbors had accepted it.
func (r *runner) forget(h *Host) {
	p := h.Process()
	if p == nil {
		return
	}
	for _, n := range p.Nodes() {
		if _, err := p.Neighbors(n.ID); err == nil {
			r.oracle.Add(r.w.Now(), n)
		}
		r.oracle.Remove(r.w.Now(), n)
	}
}

// stop lets a server leave or crash, and calls done if and when it has.
func (r *runner) stop(h *Host, graceful, returns bool, done func()) {
	if graceful {
		r.depart(h, returns, r.leaveProcedure(returns), done)
	} else if crashed := r.crash(h, returns); crashed {
		done()
	}
}

// leaveProcedure returns the procedure of a graceful leave, for depart.
func (r *runner) leaveProcedure(returns bool) func(h *Host, epoch int32) bool {
	if returns && r.s.Node.PeerToPeer { // a peer has no operator who would wait for the handoff
		return r.shutDown
	}
	return r.withdraw
}

// depart lets a member leave by a procedure that reports whether it has stopped the server. If it has, depart calls
// done, which may be nil. A server that is still joining has nothing to hand over, so it is killed. Nothing happens if
// the server is down or already leaving.
func (r *runner) depart(h *Host, returns bool, stop func(h *Host, epoch int32) bool, done func()) {
	st := &r.hosts[h.Number()]
	if st.phase == phaseJoining {
		r.crash(h, returns)
		if done != nil {
			done()
		}
		return
	}
	if st.phase != phaseMember {
		return
	}
	r.dismiss(st)
	st.phase, st.resumes = phaseLeaving, returns
	r.traceMember(h, TraceLeave)
	if r.observer.Event != nil { // not r.event, because the checks count from the end of a leave
		r.observer.Event(Event{At: r.w.Now(), Kind: "leaving", Node: h.Number()})
	}
	epoch := st.epoch
	nodes := h.Process().Nodes()
	r.w.Go(func() {
		stopped := stop(h, epoch)
		if !stopped {
			return
		}
		for _, n := range nodes {
			r.oracle.Remove(r.w.Now(), n)
		}
		r.ended(h, returns)
		r.meter.event(h, countLeave)
		r.event("leave", h.Number(), "")
		if st := &r.hosts[h.Number()]; st.again && returns {
			st.again = false
			r.join(h, "restart")
		}
		if done != nil {
			done()
		}
	})
}

// withdraw asks a server to leave until it has left, as an operator would. It returns false if the server has crashed
// meanwhile, or still refuses when the churn ends. In the second case, the server stays a member.
func (r *runner) withdraw(h *Host, epoch int32) (left bool) {
	// Bound: the end of Scenario.Duration.
	for r.hosts[h.Number()].epoch == epoch {
		if h.withdraw() == nil {
			return r.hosts[h.Number()].epoch == epoch
		}
		if r.calm && r.hosts[h.Number()].epoch == epoch {
			r.meter.alive(h, -1) // admit counts it again
			r.admit(h)
			return false
		}
		r.w.Sleep(time.Second)
	}
	return false
}

// ended notes that the process of a host is no more.
func (r *runner) ended(h *Host, returns bool) {
	st := &r.hosts[h.Number()]
	if st.phase == phaseMember || st.phase == phaseLeaving {
		r.meter.alive(h, -1)
	} else if st.phase == phaseJoining {
		r.meter.joining(h, -1)
	}
	r.dismiss(st)
	st.phase, st.returns = phaseAway, returns
	st.epoch++
	st.pauses = 0 // a pause ends with its process, whereas the other faults affect the machine
	if !st.returns {
		r.resting = append(r.resting, rested{h.Number(), r.w.Now()})
	}
}

// comeBack brings back a process that was taken down for a time: the same, or a newcomer in its place. It returns the
// host that it is on.
func (r *runner) comeBack(h *Host, how string) *Host {
	st := &r.hosts[h.Number()]
	if how == ReturnNew {
		h = r.replacement(h)
		r.join(h, "join")
	} else if st.phase == phaseAway && st.returns && !st.overnight {
		r.join(h, "restart")
	} else if st.phase == phaseLeaving {
		st.again = !st.overnight
	}
	return h
}
