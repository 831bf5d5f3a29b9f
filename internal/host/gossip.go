package host

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/peertable"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/gossip"
)

const (
	// gossipMinRetry and gossipMaxRetry lie between two attempts to find gossip that is missing.
	gossipMinRetry = 200 * time.Millisecond
	gossipMaxRetry = time.Minute
	// gossipCheck is between two looks for processes that gossip has lost. memberlist forgets who was away for long.
	gossipCheck = 15 * time.Second
	// gossipSeeds is how many processes are asked in one round.
	gossipSeeds = 3
	// fewMembers is the number of gossip members up to which a server looks for all servers that it has ever known.
	fewMembers = 16
	// gossipLeaveTimeout bounds how long a stop waits to meet those who are to hear of it, and how long it tells them.
	gossipLeaveTimeout = time.Second
)

// gossiper runs a server's gossip.
type gossiper struct {
	listener *gossip.Listener // nil if the server does not gossip
	pace     time.Duration
	launch   gossip.Launch
	started  time.Time
	log      zerolog.Logger
	throttle telemetry.Throttle

	local  *rpc.Local
	core   *node.Process
	live   *node.Live
	guard  *access.Guard // nil in a plaintext ring
	seeds  *address.Seeds
	member *member

	// These receive gossip's reports, as the core does.
	witness   *dash.Witness
	counted   *telemetry.Counters
	otherRing *otherRing
	upgrade   *upgrade.Tracker
	reach     *reach.Table
	directory *frontend.Directory

	gossip atomic.Pointer[gossip.Gossip] // see running
}

// run joins the cluster's gossip, and keeps reconnecting to missing servers until ctx ends. It learns their gossip
// addresses by asking them at their ring addresses.
func (c *gossiper) run(ctx context.Context) {
	if c.listener == nil {
		return
	}
	started, retry := time.Now(), gossipMinRetry
	for {
		wait := gossipCheck
		if err := c.join(ctx); err != nil {
			wait = retry
			retry = min(2*retry, gossipMaxRetry)
			c.throttle.Do("gossip", func() {
				c.log.Debug().Err(err).Msg("gossip has not reached all known servers; retrying")
			})
		} else {
			retry = gossipMinRetry
		}
		if c.local.Identity.Incarnation > 1 && time.Since(started) < c.rejoinPeriod() {
			wait = min(wait, time.Second)
		}
		if c.live.Sleep(ctx, wait/2+rand.N(wait)) != nil {
			return
		}
	}
}

// rejoinPeriod is how long a restarted server keeps announcing itself. Under a new address, it is not accepted until
// its previous incarnation has been declared dead.
func (c *gossiper) rejoinPeriod() time.Duration { return 10 * c.pace }

// join introduces the process to some of the processes that it knows and gossip does not.
func (c *gossiper) join(ctx context.Context) error {
	g, err := c.start(ctx)
	if err != nil {
		return err
	}
	now := time.Now()
	lost := c.lost(ctx, g, now)
	rand.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	var errs []error
	for i, addr := range lost[:min(len(lost), gossipSeeds)] {
		if i > 0 && c.shown(g, now)(addr) {
			continue // the one before has introduced them to each other
		}
		errs = append(errs, c.meet(ctx, g, addr))
	}
	return errors.Join(errs...)
}

// lost returns the addresses of the servers that gossip should show, but does not. A server that gossips with few others
// may be cut off, so it tries all seeds and known addresses. Any other tries only its ring neighbors, or else the whole
// ring would keep calling a server that has crashed. If two large parts have lost each other, healing merges their rings,
// which makes their servers neighbors.
func (c *gossiper) lost(ctx context.Context, g *gossip.Gossip, now time.Time) []string {
	addrs := neighborAddrs(c.core.Status())
	if len(g.Members()) <= fewMembers {
		addrs = append(c.seeds.Candidates(ctx), c.core.Known()...)
	}
	addrs = address.WithoutGuests(addrs)
	slices.Sort(addrs)
	addrs = slices.Compact(addrs)
	shown := c.shown(g, now)
	return slices.DeleteFunc(addrs, func(addr string) bool { return addr == c.local.Addr || shown(addr) })
}

// neighborAddrs returns the addresses of the local virtual nodes' predecessors and successors, with duplicates.
func neighborAddrs(status node.Status) (addrs []string) {
	for _, n := range status.Nodes {
		for _, r := range append([]ring.Ref{n.View.Pred}, n.View.Succs...) {
			if r.Addr != "" {
				addrs = append(addrs, r.Addr)
			}
		}
	}
	return addrs
}

// shown returns a function that reports whether gossip shows the process at an address. A process that has just
// been started again takes all others for lost, because it may be lost itself.
func (c *gossiper) shown(g *gossip.Gossip, now time.Time) func(addr string) bool {
	members := g.Members()
	if c.local.Identity.Incarnation > 1 && now.Sub(c.started) < c.rejoinPeriod() {
		members = nil
	}
	return func(addr string) bool {
		return slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Addr == addr })
	}
}

// meet asks the process at an address where it gossips, and introduces this one there.
func (c *gossiper) meet(ctx context.Context, g *gossip.Gossip, addr string) error {
	h := c.member.Greet(ctx, []string{addr})[0]
	if h.Err != nil || h.GossipAddr == "" {
		return h.Err // who does not gossip is no failure
	}
	return g.Join(ctx, []string{h.GossipAddr})
}

// start returns the process's gossip, and starts it the first time. That fails while the name that others reach
// it by cannot be resolved.
func (c *gossiper) start(ctx context.Context) (*gossip.Gossip, error) {
	if g := c.running(); g != nil {
		return g, nil
	}
	cluster, _ := c.local.Cluster()
	cfg := gossip.PacedConfig(c.pace)
	cfg.Cluster, cfg.Advertise = cluster.String(), c.local.GossipAddr
	cfg.Self = gossip.Member{Identity: c.local.Identity, Addr: c.local.Addr, Zone: c.local.ZoneName, Version: c.local.Version, Launch: c.launch, Door: c.directory.Door(), Programs: true}
	cfg.Self.Standalone = c.directory.Standalone()
	if c.guard != nil {
		cfg.Certificates = c.guard.Certificates()
	}
	in := contract.InModule{}
	c.listener.Internal(in).SetLateness(c.local.Internal(in).Lateness())
	g, err := gossip.Start(ctx, c.listener, cfg, c.events(), c.log.With().Str("part", "gossip").Logger())
	if err != nil {
		return nil, err
	}
	c.gossip.Store(g)
	return g, nil
}

// events passes gossip's reports to the ring, which verifies them before acting.
func (c *gossiper) events() gossip.Events {
	said := func(m gossip.Member) *zerolog.Event {
		return c.log.Debug().Str("peer", m.Addr).Stringer("member", m.Identity).Uint64("incarnation", m.Identity.Incarnation)
	}
	return gossip.Events{
		Alive: func(ctx context.Context, m gossip.Member) {
			said(m).Msg("gossip: a server is alive")
			c.witness.Hear(eventlog.Alive, m)
			c.counted.Back(m.Addr)
			c.otherRing.forget(m.Addr)
			c.reach.Gossiped(m.Addr, false)
			c.upgrade.Gossiped(m.Addr, m.Identity.String(), m.Programs)
			c.core.HearAlive(ctx, m.Nodes())
		},
		Dead: func(ctx context.Context, m gossip.Member) {
			said(m).Msg("gossip: a server is reported dead")
			c.witness.Hear(eventlog.Dead, m)
			c.reach.Gossiped(m.Addr, true)
			c.core.HearDead(ctx, m.Nodes())
		},
		Left: func(ctx context.Context, m gossip.Member) {
			said(m).Bool("left", m.Left).Msg("gossip: a server is stopping")
			c.reach.Gossiped(m.Addr, true)
			if m.Left {
				c.witness.Hear(eventlog.Left, m)
				c.directory.Left(m.Identity.String())
				c.upgrade.Left(m.Identity.String())
				c.core.HearLeft(ctx, m.Nodes())
			} else {
				c.witness.Hear(eventlog.Stopped, m)
				c.core.HearStopped(ctx, m.Nodes())
			}
		},
		Probed:    func(m gossip.Member, rtt time.Duration, at node.Coordinate) { c.core.HearRoundTrip(m.Addr, rtt, at) },
		Place:     c.core.Coordinate,
		Sightings: c.sightings,
		Sighted:   c.core.HearSightings,
		Foreign: func(addr, cluster string) {
			own, _ := c.local.Cluster()
			c.throttle.Do("foreign "+cluster, func() {
				c.log.Error().Str("with", addr).Str("theirs", cluster).Stringer("ours", own).
					Msg("wrong cluster: refused to gossip with a server of another ring; no data was exchanged. If either server has a gossip address that was previously used in the other ring, give that server a different --gossip address. Otherwise, correct --join on the server that opened the connection")
			})
		},
	}
}

// sightings returns the network coordinates to gossip. It omits those of servers that are gone, which would otherwise
// pass from each generation of servers to the next, and fill their caches.
func (c *gossiper) sightings(newcomer bool) []node.Sighting {
	alive := map[uint64]bool{}
	for _, m := range c.alive() {
		alive[peertable.Hash(m.Addr)] = true
	}
	return slices.DeleteFunc(c.core.Sightings(newcomer), func(s node.Sighting) bool { return !alive[s.Hash()] })
}

// zones counts the processes that are alive, by zone.
func (c *gossiper) zones() map[string]int {
	zones := map[string]int{}
	for _, m := range c.alive() {
		zones[m.Zone]++
	}
	return zones
}

// running returns the gossip, nil if it has not begun.
func (c *gossiper) running() *gossip.Gossip { return c.gossip.Load() }

// leave announces the shutdown and stops gossip, because a server that still answers probes does not count as stopped.
// Peers verify the announcement with an RPC, so call leave after the RPC server has stopped. failure is the fatal error
// for which the server stops, if any.
func (c *gossiper) leave(failure error, hasLeft bool) {
	if c.listener == nil {
		return
	}
	if g := c.running(); g != nil {
		c.meetNeighbors(g)
		if err := g.LeaveAfter(failure, hasLeft, gossipLeaveTimeout); err != nil {
			c.log.Debug().Err(err).Msg("could not tell all other servers that this server is shutting down")
		}
	}
	c.close()
}

// meetNeighbors introduces the process to those of its neighbors in the ring that gossip does not show, as it may be
// for some time after one has joined: they above all are to hear that it stops.
func (c *gossiper) meetNeighbors(g *gossip.Gossip) {
	ctx, cancel := context.WithTimeout(context.Background(), gossipLeaveTimeout)
	defer cancel()
	met := map[string]bool{c.local.Addr: true}
	for _, m := range g.Members() {
		met[m.Addr] = true
	}
	var calls sync.WaitGroup
	for _, addr := range neighborAddrs(c.core.Status()) {
		if !met[addr] {
			met[addr] = true
			calls.Go(func() { _ = c.meet(ctx, g, addr) }) // it may have stopped, too
		}
	}
	calls.Wait()
}

// close ends gossip. What it has said before is worked off.
func (c *gossiper) close() {
	if c.listener == nil {
		return
	}
	if g := c.running(); g != nil {
		g.Close()
	}
	_ = c.listener.Shutdown() // it never fails
}

// alive returns the servers that gossip considers alive, or nil if gossip is not running.
func (c *gossiper) alive() []gossip.Member {
	if g := c.running(); g != nil {
		return g.Members()
	}
	return nil
}

// newReach returns the table that chooses the route to each peer. The table calls these functions under its lock, so
// those that take locks of the server run in the background.
func (p *process) newReach() *reach.Table {
	view := &gossipView{members: func() []gossip.Member { return p.gossiper.alive() }}
	peer := p.cfg.PeerToPeer || p.options.place.Role.IsGuest() // a new guest has yet to adopt the setting
	return reach.New(reach.Ring{
		// The ring protocol remembers only a few dozen addresses.
		Member: func(addr string) bool {
			return slices.Contains(p.core.Known(), addr) || addr != p.local.Addr && view.lists(addr)
		},
		// Peers must be able to join across a broken link. A member in a home may also have a private address, and finds out
		// only after a peer outside has joined.
		MayJoin: func(addr string) bool { return peer && addr != p.local.Addr && !slices.Contains(p.cfg.Join, addr) },
		Bridges: func(to string) reach.Candidates {
			recent := address.WithoutGuests(p.core.Known()) // a guest reaches no server that its relay does not
			slices.Reverse(recent)
			if peer && !p.core.Ready() {
				recent = append(recent, address.WithoutGuests(p.seeds.Cached())...)
			}
			return reach.Around(p.local.Addr, to, view.positions(), recent)
		},
		Lost: func(addr string) { p.live.Go(func() { p.connectionLost(addr) }) },
		Back: func(addr string) { p.live.Go(func() { p.connectionBack(addr) }) },
	})
}

// connectionLost tells the ring to check on a server that may have crashed.
func (p *process) connectionLost(addr string) {
	if !p.standing.shuttingDown() {
		p.core.HearLost(addr)
		if !p.gossipShowsOldServers() { // the tracker would keep calling a server that has crashed
			p.upgrade.Hint(addr)
		}
		p.directory.Lost(p.standing.life, addr) // stops directing Redis Cluster clients there
	}
}

// connectionBack tells the ring that a server can be called again.
func (p *process) connectionBack(addr string) {
	if !p.standing.shuttingDown() {
		p.core.HearBack(addr)
	}
}

// How long a gossipView reuses its lists. Computing the virtual nodes takes milliseconds in a large ring.
const (
	addrsFor     = time.Second
	positionsFor = 10 * time.Second
)

// gossipView caches what gossip knows about the servers of the ring. The lock of the reach.Table protects it.
type gossipView struct {
	members func() []gossip.Member

	addrs       map[string]bool
	addrsExpire time.Time
	nodes       []ring.Ref
	nodesExpire time.Time
}

// lists reports whether a member has the address.
func (v *gossipView) lists(addr string) bool {
	if now := time.Now(); !now.Before(v.addrsExpire) {
		v.addrs, v.addrsExpire = make(map[string]bool, len(v.addrs)), now.Add(addrsFor)
		for _, m := range v.members() {
			v.addrs[m.Addr] = true
		}
	}
	return v.addrs[addr]
}

// positions returns the virtual nodes of all members.
func (v *gossipView) positions() []ring.Ref {
	if now := time.Now(); len(v.nodes) == 0 || !now.Before(v.nodesExpire) {
		v.nodes, v.nodesExpire = nil, now.Add(positionsFor)
		for _, m := range v.members() {
			v.nodes = append(v.nodes, m.Nodes()...)
		}
	}
	return v.nodes
}
