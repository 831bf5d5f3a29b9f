package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Joiner connects a server to its ring. Call [Joiner.Enter] at startup to make the connection. Afterward, call
// [Joiner.Remember], which reconnects the server if a network partition or a faulty startup has split the ring in two.
type Joiner struct {
	// Process is the server to connect.
	Process *Process
	// Around provides the operations that the Joiner depends on: handshakes, peer discovery, and saving the server's
	// state.
	Around Surroundings
	// Seeds lists the peer addresses that the operator has configured. It is an error if a seed belongs to a different
	// cluster.
	Seeds []string
	// Sources is true if some entries of Seeds are discovery sources, such as DNS names, instead of fixed addresses. A
	// discovery source can be temporarily empty. Therefore, when Sources is true, finding no peers does not cause the
	// server to create a new ring.
	Sources bool
	// Placement selects how keys are mapped to ring positions. It applies only if this server creates a ring. Servers
	// that bootstrap a ring together must use the same placement.
	Placement ring.Placement
	// Expect is the number of servers that bootstrap a ring together, including this server. It is 0 if not configured.
	Expect int
	// Interval is how often the Joiner searches for servers that have become disconnected from the ring. 0 means every
	// 15 seconds.
	Interval time.Duration
	// Legacy describes an earlier ring whose records are in the server's store. Set it if the store contains records
	// but has no state from owner elections, for example after a restore from a backup.
	Legacy *Legacy
	// Choose, if positive, lets a server with a provisional ID choose its final ID instead of entering a ring; see
	// [ChosenError]. The value limits the time for learning the positions of a running ring's nodes. The server then
	// waits up to three times as long for the choices of servers that began to join before it.
	Choose time.Duration
	// FreshID means that the provisional ID was drawn by the running program, so that no copy of the data directory will
	// keep it. The final ID then has the same seed, even if the server has restarted within that program.
	FreshID bool
}

// Surroundings is the environment that a Joiner depends on. It provides handshakes, peer discovery, and the state that
// the server saves across restarts.
type Surroundings interface {
	// Hello performs a handshake with the server at addr.
	Hello(ctx context.Context, addr string) (Hello, error)
	// Look discovers peers: it returns the addresses at which servers of the ring may currently be found. The result can
	// change between calls, because DNS records and files can change.
	Look(ctx context.Context) Lookout
	// Announce publishes the progress of a bootstrap, which the given Assembly tracks. After the call, every handshake
	// message (Hello) that the server sends must include the Assembly's current state.
	Announce(a *Assembly)
	// SetFounders durably stores the founders, which are the servers that bootstrap the ring together.
	//
	// After a restart, the program must load the founders again. If no cluster ID is stored yet (see SetCluster), the
	// bootstrap is unfinished, and the program must pass the founders in Legacy.Founders. If a cluster ID is stored,
	// the program must pass the founders to FoundedWith instead.
	SetFounders(founders []Candidate) error

	// Cluster returns the server's cluster ID. The boolean is false if the server has not joined a cluster yet.
	Cluster() (ClusterID, bool)
	// SetCluster durably and permanently stores the server's cluster ID and key placement (Process.Placement).
	//
	// The argument peers lists the addresses of servers that are in the ring or about to join it. If no peer addresses
	// are stored yet, SetCluster must store these addresses first and the cluster ID second. With the opposite order, a
	// crash in between would leave a server that knows no peers and assumes that it is the whole ring.
	SetCluster(id ClusterID, peers []string) error
	// SetPeers stores peer addresses, so that the Look method can return them after a restart. An implementation may
	// ignore storage errors, because SetPeers is called periodically.
	SetPeers(addrs []string)
	// SetAlive records that the server is still running. An implementation may ignore storage errors, because SetAlive
	// is called periodically.
	SetAlive()
}

// Lookout holds the peer addresses that discovery has found. Surroundings.Look returns it.
type Lookout struct {
	Addrs  []string // addresses of other servers, whether configured or remembered from an earlier run
	Own    bool     // true if the server's own address is among the configured addresses
	Gaps   bool     // true if a discovery source has failed, so addresses may be missing
	Nobody error    // advice to show the operator when no peers were found (Addrs is empty); may be nil
}

const (
	minRetry = 200 * time.Millisecond
	maxRetry = 10 * time.Second

	// resumeAfter is how long a former ring member waits for unresponsive peers before it restarts the ring alone.
	resumeAfter = 5 * time.Second
	// resumeTurn is how long a server defers to each waiting server with a lower ID. The wait is limited because that
	// server may never restart the ring. It may be leaving, or know only peers that have been removed.
	resumeTurn = 30 * time.Second
	// foundersFingerDelay gives gossip the time to fill the routing tables of many founders. They start with correct
	// fingers, and measuring the candidates for faster ones by RPC would connect most pairs of them.
	foundersFingerDelay = time.Minute
)

// Enter connects the server to a ring. It joins a running ring, restarts a ring whose servers were all stopped, or
// bootstraps a new ring.
//
// Enter retries until it succeeds, and returns an error only if retrying cannot help. The error is ctx's error,
// ErrWrongCluster, ErrEncryption or ErrLeftOut. ErrLeftOut means that the other servers have started the ring without
// this server. After that error, the caller can retry with an empty store. If Choose is set, the error can
// also be a [ChosenError].
func (j *Joiner) Enter(ctx context.Context) error {
	if j.Legacy != nil && j.Process.replica != nil {
		return j.recreateRing(ctx)
	}
	if j.Sources && j.Expect <= 1 {
		return j.join(ctx) // join creates a ring only if discovery finds no other server; see mayBegin
	}
	if j.Expect <= 1 {
		found := j.look(ctx)
		if len(found.Addrs) == 0 {
			return j.begin()
		}
	}
	if _, known := j.Around.Cluster(); j.Expect > 0 && !known {
		return j.bootstrap(ctx)
	}
	return j.join(ctx)
}

// look returns the addresses at which the ring may be found. In addition to the discovered addresses, it includes the
// other servers of this server's replica sets. Those are known even if the previous run crashed before it saved its
// peers.
func (j *Joiner) look(ctx context.Context) Lookout {
	l, p := j.Around.Look(ctx), j.Process
	if p.replica == nil {
		return l
	}
	self := p.replica.Self()
	for _, d := range p.replica.Promises.Within(ring.FullArc()) {
		for _, m := range d.Group {
			if kv.Has(d.Group, self) && !m.Is(self) && !slices.Contains(l.Addrs, m.Addr) {
				l.Addrs = append(slices.Clip(l.Addrs), m.Addr)
			}
		}
	}
	return l
}

// errGone means that the servers of a ring that was found earlier no longer respond as ring members.
var errGone = errors.New("the servers of the existing ring have stopped responding")

// bootstrap waits for the other founders, and starts a new ring with them. If a ring already exists, because this
// server is late or replaces a lost server, bootstrap joins that ring instead.
func (j *Joiner) bootstrap(ctx context.Context) error {
	p := j.Process
	a := NewAssembly(Candidate{Process: p.env.Identity, Addr: p.env.Address}, j.Expect)
	a.Placement, a.provisional, a.lateness = j.Placement, j.choosing(), p.env.Lateness
	p.env.SetPlacement(j.Placement) // the others may complete the bootstrap first, and send records at once
	j.Around.Announce(a)
	// Bound: the loop ends when ctx does. It repeats only if a ring was found and has disappeared again.
	for {
		_, _, err := a.Gather(ctx, p.env.Runtime, p.env.Config.RingTimeout, j.helloForBootstrap, j.seeds, p.env.Events.Gathering)
		if err == nil {
			return j.foundRing(ClusterID{}, a.started(nil))
		}
		if errors.Is(err, errGathered) {
			return j.chooseAsFounder(a.list())
		}
		var exists *RingExistsError
		if !errors.As(err, &exists) {
			return fmt.Errorf("bootstrap: %w", err)
		}
		if p.env.Events.RingExists != nil {
			p.env.Events.RingExists(err)
		}
		if err := j.join(ctx, exists.Addr); !errors.Is(err, errGone) { // after errGone, the seeds may still be bootstrapping
			return err
		}
	}
}

// helloForBootstrap wraps Surroundings.Hello. If the peer has data of a ring that is not running yet, it reports the
// event that this server is waiting for that ring instead of starting a new one.
func (j *Joiner) helloForBootstrap(ctx context.Context, addr string) (Hello, error) {
	h, err := j.Around.Hello(ctx, addr)
	if tell := j.Process.env.Events.Outside; tell != nil && err == nil && !h.Member && h.OfOldRing() {
		tell([]string{addr}, errlike.New(ErrNotReady, "%s holds data of an existing ring; this server will join once that ring is running again", addr))
	}
	return h, err
}

// seeds returns the peer addresses that discovery currently finds.
func (j *Joiner) seeds(ctx context.Context) []string { return j.Around.Look(ctx).Addrs }

// foundRing makes the server a member of the ring whose founders are base. The other founders may already have started
// that ring. The founders are saved first, so that a server that crashes in between can finish these steps after its
// restart.
func (j *Joiner) foundRing(old ClusterID, base []Candidate) error {
	members, err := NewMembership(membersOf(base))
	if err == nil {
		err = j.Around.SetFounders(base)
	}
	if err == nil && j.Process.owner != nil {
		err = j.Process.owner.Found(members)
	}
	if err == nil {
		err = j.Around.SetCluster(clusterOf(old, base), j.Process.othersIn(members.Refs))
	}
	if err != nil {
		return err
	}
	if len(base) > manyFounders {
		j.Process.ring.PostponeFingers(foundersFingerDelay)
	}
	return j.Process.Bootstrap(members)
}

// begin starts a ring that consists of this server alone. If the server has no cluster ID, it creates a new cluster.
// Otherwise the cluster's other servers join this ring when they return, or merge their ring with it. A server that has
// lost its data owns no keys until then.
func (j *Joiner) begin() error {
	p := j.Process
	if j.choosing() {
		return j.chooseAsFounder(nil)
	}
	cluster, known := j.Around.Cluster()
	if known {
		if err := p.openStore(); err != nil {
			return err
		}
	} else {
		for i := range cluster {
			cluster[i] = byte(p.env.Runtime.Uint64())
		}
		p.env.SetPlacement(j.Placement)
		if err := j.Around.SetCluster(cluster, nil); err != nil {
			return err
		}
	}
	if p.env.Events.Alone != nil {
		p.env.Events.Alone(cluster, known)
	}
	return p.Create()
}

// join keeps trying to join a ring until ctx ends. It does not give up on a seed that is down or is not in a ring,
// because the seed may come up later.
//
// The last argument lists addresses to try in addition to the discovered ones. If that list is not empty, join returns
// errGone as soon as it finds no ring member.
func (j *Joiner) join(ctx context.Context, more ...string) error {
	p := j.Process
	patience, cancel := p.env.Runtime.WithTimeout(ctx, resumeAfter)
	defer cancel()
	var waitingSince time.Time
	// Bound: the loop ends when ctx does. The delay between attempts grows.
	for retry := minRetry; ; retry = min(2*retry, maxRetry) {
		l := j.look(ctx)
		l.Addrs = slices.Concat(l.Addrs, more)
		s, err := j.survey(ctx, l.Addrs)
		if err = cmp.Or(err, ctx.Err()); err != nil { // once ctx has ended, missing responses say nothing about the peers
			return err
		}
		if waitingSince.IsZero() || len(s.waiting) == 0 || len(s.members) > 0 {
			waitingSince = p.env.Steady()
		}
		s.turns = int(p.env.Steady().Sub(waitingSince) / resumeTurn)
		stranded := j.stranded(s, patience.Err() != nil) && !j.mayBegin(l, s)
		p.stranded.is.Store(stranded)
		switch {
		case len(s.members) > 0:
			if _, known := j.Around.Cluster(); !known {
				self := NewAssembly(Candidate{Process: p.env.Identity, Addr: p.env.Address}, 0)
				for i := range s.members {
					if base := self.foundedWith(&s.members[i]); base != nil {
						if err := j.adoptPlacement(s.members[i]); err != nil {
							return err
						}
						return j.foundRing(ClusterID{}, base)
					}
				}
			}
			if j.choosing() {
				return j.chooseAsJoiner(ctx, s.members)
			}
			if err := j.adoptCluster(s.members); err != nil {
				return err
			}
			if err = p.Join(ctx, s.shuffledAddrs(p.env.Runtime)); err == nil {
				return nil
			}
		case stranded && p.stranded.orders.Load() > 0:
			p.stranded.resumed.Store(true)
			return j.begin()
		case j.mayBegin(l, s), j.mayResume(s, patience.Err() != nil):
			return j.begin()
		case len(l.Addrs) == 0:
			err = l.Nobody
		default:
			err = s.reason()
			if len(s.waiting) > 0 {
				retry = minRetry // the ring is about to come back
			}
		}
		if p.env.Events.Outside != nil && ctx.Err() == nil {
			p.env.Events.Outside(l.Addrs, err)
		}
		// Randomize the delay, so that servers that wait for the same peer do not all retry at once.
		wait := retry/2 + time.Duration(p.env.Runtime.Uint64()%uint64(retry/2))
		if err := p.env.Runtime.Sleep(ctx, wait); err != nil {
			return err
		}
		if len(more) > 0 && len(s.members) == 0 {
			return errGone
		}
	}
}

// adoptCluster stores the cluster ID and key placement of the given ring members. It fails if they belong to different
// clusters, or if their placement differs from that of the ring to which this server has belonged.
func (j *Joiner) adoptCluster(members []Hello) error {
	p := j.Process
	cluster := members[0].Cluster
	addrs := make([]string, len(members))
	for i, m := range members {
		if m.Cluster != cluster {
			return fmt.Errorf("%w: %s belongs to cluster %v, but %s belongs to cluster %v", ErrWrongCluster, members[0].Addr, cluster, m.Addr, m.Cluster)
		}
		addrs[i] = m.Addr
	}
	if err := j.adoptPlacement(members[0]); err != nil {
		return err
	}
	if err := j.Around.SetCluster(cluster, addrs); err != nil {
		return err
	}
	write, read := p.env.Config.Quorums()
	for _, m := range members {
		others := m.Replicas != p.env.Config.Replicas || m.WriteQuorum != write || m.ReadQuorum != read
		if others && p.env.Events.OtherQuorums != nil {
			p.env.Events.OtherQuorums(m)
		}
	}
	return nil
}

// shuffledAddrs returns the addresses of the ring members in random order, so that joining servers do not all use the
// same member.
func (s survey) shuffledAddrs(random rand.Source) []string {
	addrs := make([]string, len(s.members))
	for i, m := range s.members {
		addrs[i] = m.Addr
	}
	rand.New(random).Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs
}

// othersIn returns the distinct addresses in refs, except this server's own.
func (p *Process) othersIn(refs []ring.Ref) (addrs []string) {
	for _, r := range refs {
		if r.Addr != p.env.Address {
			addrs = append(addrs, r.Addr)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// adoptPlacement adopts the key placement of m's ring. It fails if the server has belonged to a ring with a different
// placement.
func (j *Joiner) adoptPlacement(m Hello) error {
	p := j.Process
	if p.env.Placement() == m.Placement {
		return nil
	}
	if _, known := j.Around.Cluster(); known {
		return fmt.Errorf("%w: %s uses --placement %v, but this server uses --placement %v", ErrWrongCluster, m.Addr, m.Placement, p.env.Placement())
	}
	p.env.SetPlacement(m.Placement)
	return nil
}
