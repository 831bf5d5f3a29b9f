package selfcheck

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Setup is what a Check needs to know of its process. All must be set but All.
type Setup struct {
	Addr, Version string
	Origin        uint64 // of the versions that the process gives
	Config        node.Config
	All           bool          // all keys are chosen
	Unsynced      bool          // writes are acknowledged before they are on disk
	Dir           string        // for the histories of wrong answers
	Secret        func() []byte // what keys and values are hashed with, the same in the whole ring
	Processes     func() int    // in the ring, as far as is known
	Process       func() *node.Process
	Peers         Peers
}

// Peers is how other processes are reached.
type Peers interface {
	Tell(ctx context.Context, addr string, m *chordv1.TellRequest) (*chordv1.TellResponse, error)
	Observe(ctx context.Context, addr string, m *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)
}

// Check is the part that a process has in the ring's check of itself.
type Check struct {
	*Teller
	*Checker
	peers Peers
	off   string // why the process notes nothing of its own; empty: it does

	retains bool // sampled keys keep their tombstones for longer than the grace period
}

// retention is how long sampled keys keep their tombstones by default. A checker can tell a lost key from a deleted one
// only while the tombstone would still exist. Checkers of earlier releases rely on this value too.
const retention = node.FormerTombstoneGrace

// retain implements node.Events.Retain.
func retain(place ring.ID) time.Duration {
	if chosen(place) < numbers {
		return retention
	}
	return 0
}

// New returns a Check that is not running yet.
func New(s Setup) *Check {
	c := &Check{peers: s.Peers}
	remember := s.Config.TombstoneGrace
	if s.Config.AdaptsTombstoneGrace() && !s.All { // retaining all keys would undo the short grace period
		c.retains, remember = true, retention
	}
	c.Checker = NewChecker(s.Dir, s.Processes, remember)
	c.Teller = NewTeller(Options{
		Addr: s.Addr, Version: s.Version, Origin: s.Origin, All: s.All, Secret: s.Secret, Processes: s.Processes,
		Newest: func() uint64 { return s.Process().Newest() },
		Owner: func(ctx context.Context, id ring.ID) (string, error) {
			l, err := s.Process().LookupBy(ctx, node.Iterative, id)
			return l.Owner.Self.Addr, err
		},
		Neighbors: func() []string { return neighbors(s.Process()) },
		Send: func(ctx context.Context, addr string, m *chordv1.TellRequest) (*chordv1.TellResponse, error) {
			if addr == s.Addr {
				return c.Tell(m), nil
			}
			return s.Peers.Tell(ctx, addr, m)
		},
	})
	write, read := s.Config.Quorums()
	switch {
	case 2*write <= s.Config.Replicas || 2*read <= s.Config.Replicas:
		c.off = "the quorums are not majorities, so reads may miss writes"
	case s.Unsynced:
		c.off = "--sync is not set to always, so a crash may lose writes"
	case s.Config.ForgetDead > 0:
		c.off = "--forget-dead may discard replicas that have the latest writes"
	}
	return c
}

// neighbors returns the other servers that host a successor of a local virtual node. With several virtual nodes on each
// server, those links form a random graph, in which news needs O(log N) hops. A single one also needs its fingers for that.
func neighbors(p *node.Process) (addrs []string) {
	status := p.Status()
	for _, n := range status.Nodes {
		refs := n.View.Succs[:min(len(n.View.Succs), 1)]
		if len(status.Nodes) == 1 {
			refs = slices.Concat(refs, n.Fingers)
		}
		for _, r := range refs {
			if r.Addr != status.Addr && !slices.Contains(addrs, r.Addr) {
				addrs = append(addrs, r.Addr)
			}
		}
	}
	return addrs
}

// Tell implements CheckService.Tell.
func (c *Check) Tell(m *chordv1.TellRequest) *chordv1.TellResponse {
	response := c.Checker.Tell(m)
	response.Turns = c.turnsFor(m)
	return response
}

// Watch makes the server trace its responses and retain the tombstones of the sampled keys.
func (c *Check) Watch(events *node.Events) {
	if c.retains { // even if this server traces nothing, because other servers may trace the keys that it owns
		events.Retain = retain
	}
	if c.off == "" {
		events.Notes = c.Notes()
	}
	closed := events.Closed
	events.Closed = func(n ring.Ref, why *node.ClosedError) {
		if why.Opens > 0 { // by --forget-dead: it goes on without copies that may have the last writes
			c.Teller.recovered.Add(1)
		}
		closed(n, why)
	}
}

// Run tells and checks until ctx ends.
func (c *Check) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	if c.off == "" {
		tasks.Go(func() { c.Teller.Run(ctx) })
	}
	tasks.Go(func() { c.Checker.Run(ctx, c.happened) })
	tasks.Wait()
}

// Status says what the process has checked.
func (c *Check) Status() *chordv1.CheckStatus {
	m := c.Checker.Status()
	m.Missed, m.Off = c.Missed(), c.off
	return m
}

// sayings are the events that can have to do with a wrong answer, in words.
var sayings = map[string]string{
	string(eventlog.Alive):       "ADDR is up",
	string(eventlog.Dead):        "ADDR is down",
	string(eventlog.Stopped):     "ADDR stops",
	string(eventlog.Left):        "ADDR has left the ring",
	string(eventlog.Joined):      "joined the ring",
	string(eventlog.Unreachable): "ADDR is not responding",
	string(eventlog.Owned):       "its key ranges changed",
	string(eventlog.Closed):      "some keys are unavailable",
	string(eventlog.Opened):      "all its key ranges are available",
	string(eventlog.Clock):       "a clock is ahead",
}

// happened returns what processes have noticed in the last minutes.
func (c *Check) happened(ctx context.Context, addrs []string) (all []proof.Event) {
	ctx, cancel := context.WithTimeout(ctx, tellEvery)
	defer cancel()
	now := time.Now()
	answers := make([]*chordv1.ObserveResponse, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() {
			answers[i], _ = c.peers.Observe(ctx, addr, &chordv1.ObserveRequest{SamplesAfterMs: now.UnixMilli()})
		})
	}
	calls.Wait()
	for i, m := range answers {
		if m == nil {
			all = append(all, proof.Event{At: now.UTC(), Addr: addrs[i], What: "not responding"})
		}
		for _, e := range m.GetEvents() {
			if at, what := time.UnixMilli(e.GetAtMs()), sayings[e.GetKind()]; what != "" && now.Sub(at) < 5*time.Minute {
				all = append(all, proof.Event{At: at.UTC(), Addr: addrs[i], What: strings.ReplaceAll(what, "ADDR", e.GetAddr())})
			}
		}
	}
	slices.SortStableFunc(all, func(a, b proof.Event) int { return a.At.Compare(b.At) })
	return all
}
