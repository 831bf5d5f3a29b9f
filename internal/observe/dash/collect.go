package dash

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/gossip"
)

// Ring is how Collect reaches a ring: rpc.Client is one.
type Ring interface {
	Observe(ctx context.Context, addr string, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)
	Ring(ctx context.Context, progress func(asked, known int)) ([]rpc.Member, error)
}

// Collect asks every process of a ring once how it is, and returns what is known of all then. It enters the ring at the
// first of some addresses that answers; if none does, it returns the last error.
func Collect(ctx context.Context, at []string, r Ring) (doctor.View, error) {
	c := &rollCall{ring: r, known: map[string]*doctor.Process{}}
	var err error
	for _, addr := range at {
		var answer *chordv1.ObserveResponse
		if answer, err = c.ask(ctx, addr, true); err != nil {
			continue
		}
		hasGuests := answer.GetRelay() != nil // which gossip omits
		c.view.Cluster, c.view.Gossip = idOf(answer.GetStatus().GetCluster()), answer.GetStatus().GetGossip() != nil && !hasGuests
		c.answered(new(doctor.Process), answer)
		// A walk from such a server would fail, and hide the server's own account.
		offline := answer.GetStatus().GetOffline()
		outside := (hasGuests || offline != nil) && !answer.GetStatus().GetReady()
		if !c.view.Gossip && !outside && !offline.GetActive() {
			err = c.walk(ctx)
		}
		break
	}
	if err != nil {
		return doctor.View{}, err
	}
	c.askAll(ctx)
	c.view.At = doctor.TimeOf(time.Now())
	for _, p := range c.known {
		c.view.Processes = append(c.view.Processes, *p)
	}
	slices.SortFunc(c.view.Processes, byAddr)
	return c.view, ctx.Err()
}

// rollCall is a Collect under way.
type rollCall struct {
	ring Ring

	mu    sync.Mutex
	view  doctor.View
	known map[string]*doctor.Process // by id; by address where that is all that is known
	next  []*doctor.Process          // to ask
}

func (c *rollCall) ask(ctx context.Context, addr string, everybody bool) (*chordv1.ObserveResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return c.ring.Observe(ctx, addr, &chordv1.ObserveRequest{
		After: ^uint64(0), SamplesAfterMs: time.Now().UnixMilli(), Everybody: everybody,
		Detail: true, // an older version reports its successors only on request

		Inventory: &chordv1.InventoryRequest{}, // without gossip, only the inventory names the zone
	})
}

// walk finds the processes of a ring without gossip.
func (c *rollCall) walk(ctx context.Context) error {
	members, err := c.ring.Ring(ctx, nil)
	for _, m := range members {
		c.meet(m.Node.Addr)
	}
	return err
}

// meet takes in that there is, or was, a process at an address. The caller holds mu.
func (c *rollCall) meet(addr string) {
	for _, p := range c.known {
		if p.Addr == addr {
			return
		}
	}
	c.add(addr, &doctor.Process{Addr: addr, State: doctor.Unknown})
}

// askAll asks those that nobody has asked yet, some at a time, until no more are named.
func (c *rollCall) askAll(ctx context.Context) {
	for len(c.next) > 0 && ctx.Err() == nil {
		round := c.next
		c.next = nil
		var calls sync.WaitGroup
		turns := make(chan struct{}, firstRound)
		for _, p := range round {
			turns <- struct{}{}
			calls.Go(func() {
				defer func() { <-turns }()
				c.visit(ctx, p)
			})
		}
		calls.Wait()
	}
}

func (c *rollCall) visit(ctx context.Context, p *doctor.Process) {
	answer, err := c.ask(ctx, p.Addr, false)
	if err == nil && p.ID != "" && idOf(answer.GetStatus().GetProcess()) != p.ID {
		err = errOther
	}
	there := unclear
	if err != nil {
		there = knock(ctx, p.Addr)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil {
		c.answered(p, answer)
		return
	}
	silent(p, err, there, c.view.Gossip)
}

// answered takes in what a process has said, and whom it names. The caller holds mu.
func (c *rollCall) answered(p *doctor.Process, answer *chordv1.ObserveResponse) {
	delete(c.known, p.Addr) // where it had no id
	describe(p, answer)
	p.State, p.Seen = doctor.Alive, doctor.TimeOf(time.Now())
	p.Since = cmp.Or(p.Since, p.Started)
	c.known[p.ID] = p
	for _, a := range answer.GetKnown() {
		if id := idOf(a.GetProcess()); c.known[id] == nil && id != p.ID {
			c.add(id, hearsay(a))
		}
	}
	others := missedIn(p) // gossip forgets a server after an hour, and when the whole ring restarts
	if !c.view.Gossip {
		others = namedBy(p)
	}
	for _, addr := range others {
		c.meet(addr)
	}
}

// namedBy returns the addresses in a server's report. Without gossip, they are the only way to learn of servers that
// are down or in another ring, because a walk around the ring finds neither.
func namedBy(p *doctor.Process) []string {
	addrs := missedIn(p)
	for _, t := range p.Troubles {
		if t.Kind == string(eventlog.Unreachable) {
			addrs = append(addrs, t.Addr)
		}
	}
	for _, l := range p.Links {
		if l.Running() {
			addrs = append(addrs, l.Peer)
		}
	}
	for _, n := range p.Nodes {
		if n.Successor.Addr != "" {
			addrs = append(addrs, n.Successor.Addr)
		}
	}
	return addrs
}

// missedIn returns the addresses of the replicas that a server cannot reach, or without which it has no quorum.
func missedIn(p *doctor.Process) (addrs []string) {
	addrs = slices.Clone(p.Offline.Missing)
	for _, c := range p.Closed {
		addrs = append(addrs, c.Missed...)
	}
	if p.Replication == nil {
		return addrs
	}
	for _, l := range p.Replication.Behind {
		if l.State == replication.Down {
			addrs = append(addrs, l.Addr)
		}
	}
	return addrs
}

// add notes a process to ask. The caller holds mu.
func (c *rollCall) add(key string, p *doctor.Process) {
	c.known[key] = p
	if p.State != doctor.Left {
		c.next = append(c.next, p)
	}
}

// hearsay is what others say of a process.
func hearsay(a *chordv1.Acquaintance) *doctor.Process {
	return &doctor.Process{
		ID: idOf(a.GetProcess()), Addr: a.GetAddr(), Zone: a.GetZone(), State: doctor.State(a.GetState()), Since: doctor.Time(a.GetSinceMs()),
		Version: a.GetVersion(), Incarnation: a.GetIncarnation(), Run: runOf(a),
		FreeBytesHourAgo: -1, Troubles: []doctor.Trouble{}, Nodes: []doctor.Node{},
	}
}

// runOf says how a process is started again.
func runOf(a *chordv1.Acquaintance) doctor.Run {
	command, pid := gossip.Launch(a.GetLaunch()).Command()
	return doctor.Run{Command: command, PID: pid, Failure: a.GetFailure()}
}

// seenRecently is how long after a server's last response its failure counts as having just begun.
const seenRecently = 10 * time.Second

// silent takes in that a process did not answer.
func silent(p *doctor.Process, err error, there presence, heard bool) {
	p.Error, p.Hangs = err.Error(), there == mute || there == talking && errors.Is(err, context.DeadlineExceeded)
	p.Absent, p.SecretReplaced = there == nobody, 0
	if other := new(access.OtherRingError); errors.As(err, &other) {
		p.SecretReplaced = doctor.TimeOf(other.Replaced)
	}
	if (p.State == doctor.Alive || p.State == doctor.Unknown) && (there == nobody || !heard) { // gossip takes some seconds to say so, or there is none
		now := doctor.TimeOf(time.Now())
		justAlive := heard && p.State == doctor.Alive || now.Sub(p.Seen) <= seenRecently
		p.State, p.Since, p.SinceUnknown = doctor.Dead, now, !justAlive
	}
}
