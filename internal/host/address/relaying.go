package address

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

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
