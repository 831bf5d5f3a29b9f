package address

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

const (
	// relayingInterval is the time between two rounds of watchRelays.
	relayingInterval = time.Second
	// seedsEvery is the number of those rounds after which a guest resolves --join again.
	seedsEvery = 15
	// findPeerTimeout limits findsPeer.
	findPeerTimeout = 5 * time.Second
	// firstRelayWait is how long a guest waits for a relay before it tries to join anyway. A relay needs two seconds to
	// find that the guest's previous run is gone.
	firstRelayWait = 4 * time.Second
	firstRelayPoll = 20 * time.Millisecond
)

// relayRPC is the RPC layer's side of relaying; see rpc/internal/self.HostRelaying.
type relayRPC interface {
	Incoming() net.Listener
	Status() contract.GuestStatus
	Guests() []string
	SetRingHasGuests(has bool)
	IsPeerToPeer(ctx context.Context, addr string) (peer, member bool)
	AskOffer(ctx context.Context, addr string) error
	AnnounceExit(ctx context.Context, addr string, left bool) error
}

// Incoming returns the listener on which a guest accepts the connections that its relays forward.
func (w *Watcher) Incoming() net.Listener { return w.relays.Incoming() }

// HasGuests reports whether the ring has guests, as far as this server knows.
func (w *Watcher) HasGuests() bool { return w.hasGuests.Load() }

// watchRelays keeps track of the ring's guests, and of this guest's relays, until ctx ends.
func (w *Watcher) watchRelays(ctx context.Context) error {
	guest := w.Place.Role.IsGuest()
	if w.relays == nil || !w.Settings.PeerToPeer && !guest {
		return nil
	}
	var relays []string
	// Bound: the loop ends with ctx.
	for round := 1; w.Live.Sleep(ctx, relayingInterval) == nil; round++ {
		w.refresh()
		if !guest {
			continue
		}
		if round%seedsEvery == 0 {
			w.Seeds.Look(ctx) // for Cached
		}
		status := w.relays.Status()
		switch {
		case status.DuplicateAt != "":
			return w.markDuplicate(status.DuplicateAt)
		case status.Err != nil:
			w.throttle.Do("no relay", func() { w.Log.Warn().Err(status.Err).Msg(errNoRelay.Error()) })
		case len(status.Relays) > 0 && !slices.Equal(status.Relays, relays):
			w.Log.Info().Strs("relays", status.Relays).Msg("other peers reach this one through relays")
		}
		relays = status.Relays
	}
	return nil
}

// Status returns what chord doctor needs, or nil if the ring has no guests.
func (w *Watcher) Status() *chordv1.RelayStatus {
	switch {
	case w.Place.Role.IsGuest():
		s := w.relays.Status()
		m := &chordv1.RelayStatus{Relays: s.Relays}
		if s.Err != nil {
			m.Error = strings.ToValidUTF8(s.Err.Error(), "?")
		}
		return m
	case w.hasGuests.Load():
		return new(chordv1.RelayStatus)
	}
	return nil
}

// refresh determines whether the ring has guests. The remembered addresses do not count, so that a ring whose guests
// have left admits an older release again.
func (w *Watcher) refresh() (hasGuests bool) {
	if !w.Settings.PeerToPeer && !w.Place.Role.IsGuest() {
		return false
	}
	hasGuests = w.Place.Role.IsGuest() || len(w.relays.Guests()) > 0 || w.neighborsIncludeGuest() || len(w.replicaGuests()) > 0
	w.hasGuests.Store(hasGuests)
	w.relays.SetRingHasGuests(hasGuests)
	return hasGuests
}

func (w *Watcher) neighborsIncludeGuest() bool {
	return slices.ContainsFunc(w.Core.Nodes(), func(n ring.Ref) bool {
		view, _ := w.Core.Neighbors(n.ID) // empty until the node has joined
		return network.IsGuest(view.Pred.Addr) || slices.ContainsFunc(view.Succs, func(s ring.Ref) bool { return network.IsGuest(s.Addr) })
	})
}

// replicaGuests returns the guests in this server's replica sets, with repetitions. It covers the guests that are down,
// and a ring that is restarting.
func (w *Watcher) replicaGuests() (guests []string) {
	if !slices.ContainsFunc(w.Core.Known(), network.IsGuest) { // which spares most rings the read
		return nil
	}
	promises, _ := w.Data.Records.Deeds() // the store reports its own failures
	self := w.Core.Nodes()[0].ID
	for _, p := range promises {
		if !slices.ContainsFunc(p.Group, func(m node.Member) bool { return m.Process == self }) {
			continue
		}
		for _, m := range p.Group {
			if network.IsGuest(m.Addr) {
				guests = append(guests, m.Addr)
			}
		}
	}
	return guests
}

// admit implements contract.RelayHooks.Admit.
func (w *Watcher) admit(ctx context.Context, guest string) error {
	if !w.Settings.PeerToPeer {
		return errors.New("only a server with --peer-to-peer relays")
	}
	w.noteLeft(guest, false)
	if hasGuests := w.refresh(); hasGuests { // older servers are refused already
		return nil
	}
	if w.Core.Ready() {
		return w.Gate.check(ctx, w.Ring)
	}
	if slices.Contains(w.Core.Known(), guest) { // this server may find its ring only through that guest
		return nil
	}
	return errors.New("the server has not joined its ring yet")
}

// findsPeer reports whether one of the servers at addrs has the setting --peer-to-peer. It does not wait for the
// others once a member has responded, because a single member without the setting prevents its adoption.
func (w *Watcher) findsPeer(ctx context.Context, addrs []string) bool {
	ctx, found := context.WithTimeout(ctx, findPeerTimeout)
	defer found()
	var calls sync.WaitGroup
	var isPeer atomic.Bool
	for _, addr := range sample(addrs, maxCallBacks) {
		calls.Go(func() {
			peer, member := w.relays.IsPeerToPeer(ctx, addr)
			if peer {
				isPeer.Store(true)
			}
			if peer || member {
				found()
			}
		})
	}
	calls.Wait()
	return isPeer.Load()
}

var errNoRelay = errors.New("this peer accepts no connections, and no reachable peer relays for it")

// whyNoRelay returns nil unless the server is a guest whose attempts to register have failed.
func (w *Watcher) whyNoRelay() error {
	if !w.Place.Role.IsGuest() {
		return nil
	}
	if err := w.relays.Status().Err; err != nil {
		return fmt.Errorf("%w: %s", errNoRelay, err.Error())
	}
	return nil
}

// awaitRelay delays a guest's first attempt to join, which would fail without a relay. It also keeps a copy of a running
// guest out of the ring. The two have the same address, so only a relay can tell them apart.
func (w *Watcher) awaitRelay(ctx context.Context) error {
	if !w.Place.Role.IsGuest() {
		return nil
	}
	w.Seeds.Look(ctx) // for Cached
	for range firstRelayWait / firstRelayPoll {
		status := w.relays.Status()
		if status.DuplicateAt != "" {
			return w.markDuplicate(status.DuplicateAt)
		}
		if len(status.Relays) > 0 {
			break
		}
		if err := w.Live.Sleep(ctx, firstRelayPoll); err != nil {
			return err
		}
	}
	return nil
}

func (w *Watcher) markDuplicate(relay string) error {
	return w.Data.MarkDuplicate(fmt.Sprintf("it responded through the relay %s at %s", relay, time.Now().UTC().Format(time.RFC3339)))
}

const (
	// surveyFor is how long the result of a survey is reused. A refused guest asks again every second.
	surveyFor = 5 * time.Second
	// surveyTimeout leaves time for the response to the guest.
	surveyTimeout = 8 * time.Second
	// unknownReleaseFor is how long a silent server of an unknown release keeps guests out, as it delays a new data format.
	unknownReleaseFor = time.Hour
	// handshakeFor is how long a handshake counts although the server is not among the known ones. A new server needs
	// some time to become known.
	handshakeFor = 5 * time.Minute
)

// Gate admits a ring's first guest only when every member can call guests.
type Gate struct {
	known func() []string

	surveying *semaphore.Weighted // guards the next three fields
	surveyed  time.Time
	verdict   error
	silent    map[string]time.Time // since when each member has failed to respond

	mu       sync.Mutex
	upgraded map[string]time.Time // the last handshake of each server that can call guests
}

// NewGate returns a gate. known returns the addresses of the servers that this one has recently seen.
func NewGate(known func() []string) *Gate {
	return &Gate{known: known, surveying: semaphore.NewWeighted(1), upgraded: map[string]time.Time{}}
}

// Greeted notes a server's release, so that the server does not keep guests out if it is down later.
func (g *Gate) Greeted(addr string, h *node.Hello) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.upgraded, func(other string, at time.Time) bool {
		return other == addr || time.Since(at) > handshakeFor && !slices.Contains(g.known(), other)
	})
	if h.KnowsGuests {
		g.upgraded[addr] = time.Now()
	}
}

func (g *Gate) isUpgraded(addr string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.upgraded[addr].IsZero()
}

// check returns why the ring cannot have guests yet, or nil.
func (g *Gate) check(ctx context.Context, r Ring) error {
	if err := g.surveying.Acquire(ctx, 1); err != nil {
		return err
	}
	defer g.surveying.Release(1)
	if g.verdict != nil && time.Since(g.surveyed) < surveyFor {
		return g.verdict // an admission is not reused, because an older server may have joined since
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	g.verdict = g.survey(ctx, r)
	g.surveyed = time.Now()
	return g.verdict
}

func (g *Gate) survey(ctx context.Context, r Ring) (verdict error) {
	members, err := r.Members(ctx)
	if err != nil {
		return fmt.Errorf("cannot check whether all peers are upgraded: %w", err)
	}
	silent := map[string]time.Time{}
	for _, h := range r.Greet(ctx, members) {
		switch {
		case h.Err == nil && !h.KnowsGuests:
			verdict = fmt.Errorf("%s runs an older release; upgrade all peers", h.Asked)
		case h.Err != nil && !g.isUpgraded(h.Asked):
			since, known := g.silent[h.Asked]
			if !known {
				since = time.Now()
			}
			silent[h.Asked] = since
			if verdict == nil && time.Since(since) < unknownReleaseFor {
				verdict = fmt.Errorf("%s does not respond, and may run an older release; start that peer, or wait for an hour", h.Asked)
			}
		}
	}
	g.silent = silent
	return verdict
}

// Guests take no part in gossip, but forced elections depend on its leave notices. The notices from and to a guest
// therefore travel by RPC.

const (
	// ExitNoticeTimeout limits how long a stop waits for guests that do not respond.
	ExitNoticeTimeout = time.Second
	// guestExitNoticeTimeout replaces it on a guest, which saves the two seconds that the exit from gossip may take.
	guestExitNoticeTimeout = 2 * time.Second
	// A peer that has announced its exit is polled until it has stopped, for at most exitWait.
	exitPoll = 100 * time.Millisecond
	exitWait = time.Minute
)

// AnnounceExit sends the notices that gossip does not carry. It must run while the RPC server does, because a relay's
// connections to its guests end with that server. It ignores the end of ctx, because the notices matter most when the
// handoff has run out of time.
func (w *Watcher) AnnounceExit(ctx context.Context) {
	if !w.hasGuests.Load() {
		return
	}
	timeout := ExitNoticeTimeout
	if w.Place.Role.IsGuest() {
		timeout = guestExitNoticeTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, addr := range w.Ring.Others() {
		if w.Place.Role.IsGuest() || network.IsGuest(addr) {
			calls.Go(func() { _ = w.relays.AnnounceExit(ctx, addr, w.Standing.HasLeft()) }) // a peer that misses it sees a crash
		}
	}
	calls.Wait()
}

// exiting implements contract.RelayHooks.Exiting. The ring gets the notice only once the peer has stopped, because any
// later response of the peer would cancel the notice.
func (w *Watcher) exiting(id node.Identity, addr string, left bool) {
	w.Live.Go(func() {
		ctx, cancel := context.WithTimeout(w.Life, exitWait)
		defer cancel()
		stopped := w.awaitStop(ctx, id, addr)
		switch {
		case stopped && left:
			w.noteLeft(addr, true)
			w.Upgrade.Left(id.String())
			w.Core.HearLeft(ctx, id.Refs(addr))
		case stopped:
			w.Core.HearStopped(ctx, id.Refs(addr))
		}
	})
}

// awaitStop reports whether the server at addr has stopped responding. It reports false if the server has restarted.
func (w *Watcher) awaitStop(ctx context.Context, id node.Identity, addr string) bool {
	// Bound: ctx has a deadline.
	for w.Live.Sleep(ctx, exitPoll) == nil {
		h, err := w.Peers.Hello(ctx, addr)
		if err != nil {
			return ctx.Err() == nil
		}
		if h.Process.Incarnation != id.Incarnation {
			return false
		}
	}
	return false
}

// noteLeft records whether a guest has left the ring. The list of known servers keeps its address for a long time even so.
func (w *Watcher) noteLeft(guest string, left bool) {
	known := w.Core.Known()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.left = slices.DeleteFunc(w.left, func(addr string) bool { return addr == guest || !slices.Contains(known, addr) })
	if left && network.IsGuest(guest) {
		w.left = append(w.left, guest)
	}
}

// dependents returns the guests that may need this relay. A guest that sleeps is not registered, and may not be a replica
// any more, but it returns with its data.
func (w *Watcher) dependents() []string {
	guests := slices.Concat(w.Ring.Others(), w.replicaGuests())
	w.mu.Lock()
	guests = slices.DeleteFunc(guests, func(addr string) bool { return !network.IsGuest(addr) || slices.Contains(w.left, addr) })
	w.mu.Unlock()
	guests = append(guests, w.relays.Guests()...)
	slices.Sort(guests)
	return slices.Compact(guests)
}

// CheckNotSoleRelay returns an error if several guests would lose each other without this server. A single guest can
// continue alone.
func (w *Watcher) CheckNotSoleRelay(ctx context.Context) error {
	if w.relays == nil || !w.Settings.PeerToPeer || w.Place.Role.IsGuest() {
		return nil
	}
	guests := w.dependents()
	if len(guests) < 2 {
		return nil
	}
	// A guest in this server's own network responds at its former address too.
	canRelay := func(g node.Greeting) bool {
		return g.Err == nil && g.Member && g.PeerToPeer && !network.IsGuest(g.Addr)
	}
	if slices.ContainsFunc(w.Ring.Greet(ctx, WithoutGuests(w.Ring.Others())), canRelay) {
		return nil
	}
	return fmt.Errorf("this peer is the only relay of %d others, which cannot reach each other without it", len(guests))
}
