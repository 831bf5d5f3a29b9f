package sim

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim/internal/portable"
)

// Gossip is a statistical model of package rpc/gossip. It determines when each server learns of a membership change. It
// does not run the gossip protocol or send gossip messages.
//
// The model follows SWIM (Das, Gupta and Motivala, DSN 2002) with the parameters of the memberlist library. When a
// server crashes, the next probe of that server fails and the server becomes suspected. When the suspicion times out,
// the server is declared dead, and this update spreads from server to server. Some servers may never receive the update
// by gossip, especially if Gossip.Retransmit is low. Probes also measure round-trip times.
//
// When a server joins, the update starts to spread immediately, and the new server receives the full member list. A
// server that leaves notifies all other servers directly.
//
// During a partition (Net.Partition), each side declares the other side dead. After the partition ends, one server
// rediscovers the members of the other side, and the news that they are alive spreads. Other network faults and
// pauses do not affect the spread of updates.
type Gossip struct {
	On         bool
	Probe      time.Duration // interval between probes by one server; each server is also probed this often on average
	Suspicion  int           // suspicion timeout, in units of Probe × log10(servers)
	Spread     time.Duration // interval between gossip messages
	Fanout     int           // recipients of each gossip message
	News       int           // updates that fit in one message
	Retransmit int           // retransmissions of each update per server, in units of ceil(log10(servers))
	Rejoin     time.Duration // interval between a server's attempts to contact members that were declared dead
	Missed     float64       // fraction of updates that a server misses after a partition
	Sync       time.Duration // interval between full state syncs, which deliver missed updates

	Wrong  float64       // probability, per membership change, that a healthy server is falsely reported dead
	Object time.Duration // time until a server that was falsely reported dead refutes the report
	Late   float64       // fraction of updates that are delayed by LateBy
	LateBy time.Duration
}

// DefaultGossip returns the gossip parameters that chordd uses by default. With these parameters, the model injects no
// false or delayed failure reports. To enable gossip, set Gossip.On in the result.
func DefaultGossip() Gossip { return PacedGossip(defaults.GossipPace) }

// PacedGossip returns the gossip parameters for the given interval between probes. A real server gets the same
// parameters from rpc/gossip.PacedConfig. To enable gossip, set Gossip.On in the result.
func PacedGossip(pace time.Duration) Gossip {
	g := Gossip{Probe: pace, Suspicion: 1, Spread: pace / 2, Fanout: 3, News: 10, Retransmit: 4, Rejoin: time.Minute, Missed: 0.15, Sync: 30 * pace, Object: 5 * pace}
	switch {
	case pace >= 20*time.Second:
		g.Retransmit = 1
	case pace >= 2*time.Second:
		g.Retransmit = 2
	}
	return g
}

// Detection returns a random sample of the failure detection time. That is the time from a crash until the first server
// declares the crashed server dead. The first argument is the number of servers in the cluster. The second argument is
// how many of those servers can send probes.
func (g Gossip) Detection(n, probers int, r *Rand) time.Duration {
	probed := time.Duration(rand.New(r).ExpFloat64() * float64(g.Probe) * float64(n) / float64(max(probers, 1)))
	objects := float64(g.Suspicion) * max(1, portable.Log(float64(max(n, 1)))/math.Ln10)
	return probed + g.Probe + time.Duration(objects*float64(g.Probe))
}

// Reach returns a random sample of the time that an update takes to reach a given server in a cluster of n servers. The
// second argument is the number of updates that are spreading at the same time.
//
// The number of informed servers grows logistically. Once per interval (Gossip.Spread), each informed server sends a
// message to a fixed number of other servers (Gossip.Fanout). Gossip.News limits the number of updates in one message.
func (g Gossip) Reach(n, changes int, r *Rand) time.Duration {
	const edge = 1e-3 // the very first and last are drawn from a curve that has no end
	u := min(max(r.Float64(), edge), 1-edge)
	rounds := portable.Log(float64(max(n, 1))*u/(1-u)) / float64(g.Fanout)
	backlog := max(1, float64(changes)/float64(g.Fanout*g.News))
	return time.Duration(max(rounds, 0) * backlog * float64(g.Spread))
}

// Reunion returns a random sample of the time from the end of a network partition until the first attempt to reconnect.
// During the partition, each side has declared the other side dead. The wait ends when any of the n servers tries to
// contact a server that it has declared dead.
func (g Gossip) Reunion(n int, r *Rand) time.Duration {
	return time.Duration(rand.New(r).ExpFloat64() * float64(g.Rejoin) / float64(max(n, 1)))
}

// Return returns a random sample of how long a server takes, after a partition, to learn that a member of the other
// side is alive. The time starts at the first contact between the sides; see [Gossip.Reunion]. The first argument is
// the number of servers in the cluster. The second argument is the number of members that become reachable again at the
// same time.
//
// A member that has become reachable again first learns, from gossip or a probe, that it was declared dead. It then
// spreads a refutation. A server that misses the refutation learns that the member is alive at the next full state
// sync.
func (g Gossip) Return(n, changes int, r *Rand) time.Duration {
	told := time.Duration(rand.New(r).ExpFloat64() * float64(g.Probe))
	took := g.Reach(n, changes, r) + told + g.Reach(n, changes, r)
	if r.chance(g.Missed) {
		took += time.Duration(r.Float64() * float64(g.syncInterval(n)))
	}
	return took
}

// Misses returns the fraction of servers that never receive an update by gossip, in a cluster of n servers. Those
// servers learn of the update from a full state sync. The fraction is computed with the formula for the final size of
// an epidemic.
func (g Gossip) Misses(n int) float64 {
	others := float64(n - 1)
	if others <= float64(g.Fanout) {
		return 0
	}
	// The probability that one who knows does not tell a given other.
	spared := portable.Pow(1-float64(g.Fanout)/others, float64(g.passes(n))/float64(g.Fanout))
	misses := 0.
	for range 50 { // it converges, the slower the closer passes is to one
		misses = portable.Pow(spared, others*(1-misses))
	}
	return misses
}

// passes returns how often each of n members passes a change on.
func (g Gossip) passes(n int) int { return g.Retransmit * len(strconv.Itoa(n)) } // ⌈log10(n+1)⌉

// problems returns what is wrong with the figures, by the names that a scenario has for them.
func (g Gossip) problems() []Problem {
	var v validator
	v.duration("probe", g.Probe, time.Millisecond)
	v.count("suspicion", g.Suspicion, 1, 1000)
	v.duration("spread", g.Spread, time.Millisecond)
	v.count("fanout", g.Fanout, 1, 1000)
	v.count("news", g.News, 1, 1000)
	v.count("retransmit", g.Retransmit, 1, 1000)
	v.duration("rejoin", g.Rejoin, time.Millisecond)
	v.fraction("missed", g.Missed)
	v.duration("sync", g.Sync, 0)
	v.fraction("wrong", g.Wrong)
	v.duration("object", g.Object, 0)
	v.fraction("late", g.Late)
	v.duration("late-by", g.LateBy, 0)
	return v.problems
}

// gossiping is the gossip of a world.
type gossiping struct {
	Gossip
	w            *World
	rand         Rand
	probeRand    Rand              // of the latency of probes
	exchangeRand Rand              // who exchanges everything with whom, and when
	misses       Rand              // whom news misses
	belated      Rand              // of tellBelatedly
	alive        []*member         // by what has been noticed, by identifier of the first node
	sorted       []ring.Ref        // the nodes of alive, by identifier; nil if alive has changed
	latest       map[int32]*member // by number of the host

	groups []int32 // by host, as in Net, when members last heard of partitions
	parted bool    // the network's have changed since
}

// member is a process from its joining the ring to its end.
type member struct {
	host  *Host
	nodes []ring.Ref
	up    bool

	noticed time.Duration // when the first server declares it dead, once it is not up

	missed []func() // have it told what news has not, when it exchanges everything with somebody
}

func (g *gossiping) init(w *World) {
	g.Gossip, g.w, g.rand = w.options.Gossip, w, stream(w.options.Seed, "gossip", 0)
	g.probeRand = stream(w.options.Seed, "probes", 0)
	g.exchangeRand = stream(w.options.Seed, "exchanges", 0)
	g.misses = stream(w.options.Seed, "misses", 0)
	g.belated = stream(w.options.Seed, "belated news", 0)
	g.latest = make(map[int32]*member)
}

// indexOf returns the index in alive of m or of an earlier incarnation of m, or else the index at which to insert it.
func (g *gossiping) indexOf(m *member) (at int, found bool) {
	return slices.BinarySearchFunc(g.alive, m.nodes[0].ID, func(m *member, id ring.ID) int { return m.nodes[0].ID.Compare(id) })
}

// lists reports whether gossip considers a host's server alive.
func (g *gossiping) lists(h *Host) bool {
	m := g.latest[h.number]
	if m == nil {
		return false
	}
	_, found := g.indexOf(m)
	return found
}

// nodesAround returns the nodes of a host's server and their neighbors, if gossip lists that server.
func (g *gossiping) nodesAround(h *Host) (nodes []ring.Ref) {
	m := g.latest[h.number]
	if m == nil {
		return nil
	}
	byID := func(a, b ring.Ref) int { return a.ID.Compare(b.ID) }
	if g.sorted == nil {
		for _, o := range g.alive {
			g.sorted = append(g.sorted, o.nodes...)
		}
		slices.SortFunc(g.sorted, byID)
	}
	for _, n := range m.nodes {
		if i, found := slices.BinarySearchFunc(g.sorted, n, byID); found {
			nodes = append(nodes, g.sorted[(i+len(g.sorted)-1)%len(g.sorted)], n, g.sorted[(i+1)%len(g.sorted)])
		}
	}
	return nodes
}

// joined is called when the process of a host has become a member of the ring.
func (g *gossiping) joined(h *Host) {
	if !g.On {
		return
	}
	m := &member{host: h, nodes: h.process.Nodes(), up: true}
	g.latest[h.number], g.sorted = m, nil
	if at, found := g.indexOf(m); found {
		g.alive[at] = m
	} else {
		g.alive = slices.Insert(g.alive, at, m)
	}
	g.introduce(m, slices.Clone(g.alive))
	for _, o := range g.alive {
		if !o.up && g.connected(m, o) { // the list that the newcomer gets still has it
			g.tellBelatedly(m, o)
		}
	}
	g.probe(m, g.probeRand.IntN(len(g.alive)))
	g.exchange(m)
	if o := g.alive[g.exchangeRand.IntN(len(g.alive))]; o.up {
		h.process.HearSightings(o.host.process.Sightings(true))
	}
	g.tell(m, 0, (*node.Process).HearAlive, m.isUp)
	g.falseAlarm(m)
}

func (m *member) isUp() bool { return m.up }

// begin is joined for the processes of a ring that is there at once: all know each other.
func (g *gossiping) begin(hosts []*Host) {
	if !g.On {
		return
	}
	for _, h := range hosts {
		g.latest[h.number] = &member{host: h, nodes: h.process.Nodes(), up: true}
		g.alive = append(g.alive, g.latest[h.number])
	}
	slices.SortFunc(g.alive, func(a, b *member) int { return a.nodes[0].ID.Compare(b.nodes[0].ID) })
	for _, m := range g.alive {
		g.introduce(m, g.alive)
		g.probe(m, g.probeRand.IntN(len(g.alive)))
		g.exchange(m)
	}
}

// probesAtOnce is how many probes of a member are told of together: nothing hangs on a single one.
const probesAtOnce = 20

// probe tells a member how long its next probes have taken, of one member after the other by identifier from the one
// that it begins with on.
func (g *gossiping) probe(m *member, from int) {
	hostRuntime{m.host}.AfterFunc(probesAtOnce*g.Probe, func() {
		for range min(probesAtOnce, len(g.alive)) {
			from = (from + 1) % len(g.alive)
			o := g.alive[from]
			if o.up && o != m && g.w.net.CanCall(m.host, o.host) {
				// If the answer takes longer, memberlist asks others to probe, who tell nothing.
				if rtt := g.w.net.distance(m.host, o.host, &g.probeRand) + g.w.net.distance(o.host, m.host, &g.probeRand); rtt <= g.Probe/2 {
					m.host.process.HearRoundTrip(o.nodes[0].Addr, rtt, o.host.process.Coordinate())
				}
			}
		}
		g.probe(m, from)
	})
}

// exchange has a member and some other tell each other where the processes are of which they know that, now and then.
func (g *gossiping) exchange(m *member) {
	wait := g.syncInterval(len(g.alive))
	wait = wait/2 + time.Duration(g.exchangeRand.Float64()*float64(wait))
	hostRuntime{m.host}.AfterFunc(wait, func() {
		if o := g.alive[g.exchangeRand.IntN(len(g.alive))]; o.up && o != m && g.w.net.CanCall(m.host, o.host) {
			a, b := m.host.process, o.host.process
			theirs := b.Sightings(false)
			b.HearSightings(a.Sightings(false))
			a.HearSightings(theirs)
			g.catchUp(m)
			g.catchUp(o)
		}
		g.exchange(m)
	})
}

// catchUp has a member told what news has missed it with.
func (g *gossiping) catchUp(m *member) {
	missed := m.missed
	m.missed = nil
	for _, told := range missed {
		told()
	}
}

// syncInterval returns how long it is between two exchanges of everything by one of n members: memberlist makes them
// rarer in large clusters.
func (g Gossip) syncInterval(n int) time.Duration {
	interval := g.Sync
	for size := 32; size < n; size *= 2 {
		interval += g.Sync
	}
	return interval
}

// introduce gives a newcomer the whole list.
func (g *gossiping) introduce(m *member, others []*member) {
	m.host.Go(func() {
		for _, o := range others {
			if o != m && g.connected(m, o) {
				m.host.process.HearAlive(context.Background(), o.nodes)
			}
		}
	})
}

// announce sends the notice of a server that is about to stop to all other servers.
func (g *gossiping) announce(h *Host, notice hearing) {
	g.lost(h, 0, func(m *member, holds func() bool) {
		for _, o := range g.alive {
			if o != m && o.up && g.connected(m, o) {
				g.tellOne(o, m, g.w.net.distance(m.host, o.host, &g.probeRand), notice, holds)
			}
		}
	})
}

// gone is called when the process of a host ends.
func (g *gossiping) gone(h *Host) {
	noticed := g.Detection(len(g.alive), len(g.alive), &g.rand)
	g.lost(h, noticed, func(m *member, holds func() bool) { g.tell(m, noticed, (*node.Process).HearDead, holds) })
}

// lost has everybody told that a member is no more, which holds from some time on. What comes first counts.
func (g *gossiping) lost(h *Host, noticed time.Duration, tell func(m *member, holds func() bool)) {
	m := g.latest[h.number]
	if m == nil || !m.up {
		return
	}
	m.up, m.noticed = false, g.w.now+noticed
	g.w.At(g.w.now+noticed, func() {
		if at, found := g.indexOf(m); found && g.alive[at] == m {
			g.alive, g.sorted = slices.Delete(g.alive, at, at+1), nil
		}
	})
	tell(m, func() bool { return g.isGone(m) })
	for _, o := range g.alive {
		if o.up && !g.connected(m, o) { // the partition may end before that side has declared the other dead
			g.tellBelatedly(o, m)
		}
	}
	g.falseAlarm(m)
}

// isGone reports whether a member that has ended has not returned.
func (g *gossiping) isGone(m *member) bool {
	now := g.latest[m.host.number]
	return !now.up || now.nodes[0] != m.nodes[0]
}

// tellBelatedly reports the end of m to a member that was out of reach of that news, or had not joined yet.
func (g *gossiping) tellBelatedly(o, m *member) {
	after := max(0, m.noticed-g.w.now) + g.Reach(len(g.alive), 1, &g.belated)
	g.tellOne(o, m, after, (*node.Process).HearDead, func() bool { return g.isGone(m) })
}

// falseAlarm reports another, healthy member as dead, with probability Wrong.
func (g *gossiping) falseAlarm(but *member) {
	if !g.rand.chance(g.Wrong) {
		return
	}
	m := g.alive[g.rand.IntN(len(g.alive))]
	if m == but || !m.up {
		return
	}
	// As in SWIM, the refutation has a higher incarnation number, so a report that arrives after it is ignored.
	refuted := map[*node.Process]bool{}
	g.tell(m, 0, func(p *node.Process, ctx context.Context, nodes []ring.Ref) {
		if !refuted[p] {
			p.HearDead(ctx, nodes)
		}
	}, m.isUp)
	g.tell(m, g.Object, func(p *node.Process, ctx context.Context, nodes []ring.Ref) {
		refuted[p] = true
		p.HearAlive(ctx, nodes)
	}, m.isUp)
}

// hearing is what a member is told of another.
type hearing func(p *node.Process, ctx context.Context, nodes []ring.Ref)

// tell has each of the others that are on its side hear something about a member, each at its time, if it still holds
// then.
func (g *gossiping) tell(m *member, noticed time.Duration, hear hearing, holds func() bool) {
	n, missed, now := len(g.alive), g.Misses(len(g.alive)), g.w.now
	for _, o := range g.alive {
		if o != m && o.up && g.connected(m, o) {
			after := noticed + g.Reach(n, 1, &g.rand)
			if g.misses.chance(missed) {
				o.missed = append(o.missed, func() { g.tellOne(o, m, max(0, now+after-g.w.now), hear, holds) })
				continue
			}
			g.tellOne(o, m, after, hear, holds)
		}
	}
}

func (g *gossiping) tellOne(o, m *member, after time.Duration, hear hearing, holds func() bool) {
	if g.rand.chance(g.Late) {
		after += g.LateBy
	}
	hostRuntime{o.host}.AfterFunc(after, func() {
		if holds() {
			hear(o.host.process, context.Background(), m.nodes)
		}
	})
}

// connected reports whether two members were on the same side of all partitions at the last update.
func (g *gossiping) connected(a, b *member) bool { return sameSide(g.groups, a, b) }

// sameSide reports whether two members are in the same of the groups, which are those of Net.
func sameSide(groups []int32, a, b *member) bool {
	return at(groups, a.host.number) == at(groups, b.host.number)
}

// repart is called when the partitions of the network change, maybe host by host.
func (g *gossiping) repart() {
	if g.On && !g.parted {
		g.parted = true
		g.w.At(g.w.now, g.part)
	}
}

// part has members hear of those who are out of their reach since the partitions have changed, or back.
func (g *gossiping) part() {
	before := g.groups
	g.groups, g.parted = slices.Clone(g.w.net.groups), false
	sizes := map[int32]int{} // of the sides
	for _, m := range g.alive {
		sizes[at(g.groups, m.host.number)]++
	}
	n, reunion := len(g.alive), g.Reunion(len(g.alive), &g.rand)
	for _, m := range g.alive {
		noticed := map[int32]time.Duration{} // by each of the other sides
		for _, o := range g.alive {
			if o == m || !m.up || !o.up || sameSide(before, m, o) == g.connected(m, o) {
				continue
			}
			if g.connected(m, o) {
				g.tellOne(o, m, reunion+g.Return(n, n/2, &g.rand), (*node.Process).HearAlive, func() bool { return m.up && g.connected(m, o) })
				continue
			}
			side := at(g.groups, o.host.number)
			if _, ok := noticed[side]; !ok {
				noticed[side] = g.Detection(n, sizes[side], &g.rand)
			}
			g.tellOne(o, m, noticed[side]+g.Reach(sizes[side], n-sizes[side], &g.rand), (*node.Process).HearDead, func() bool { return !g.connected(m, o) })
		}
	}
}
