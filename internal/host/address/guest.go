package address

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host/datadir"
)

// A peer that the others cannot connect to becomes a guest: it advertises a name instead of its address, and reachable
// peers relay for it (see rpc/internal/relay). This file decides which of the two a peer is. A change takes a restart
// within the program, as a new address does.

// Role says whether a server is a guest, and how certain that is.
type Role uint8

// The roles.
const (
	Fixed Role = iota // the server cannot become a guest
	presumedDirect
	confirmedDirect
	presumedGuest // it was a guest before this start or move
	confirmedGuest
)

// IsGuest reports whether the server advertises a guest's name instead of its address.
func (r Role) IsGuest() bool { return r == presumedGuest || r == confirmedGuest }

// firstRole returns the role in which a server starts, or restarts at a new address. An in-memory server would lose its
// data by changing its role.
func (s Settings) firstRole() Role {
	chosen := s.ChoosesAdvertise() || s.ChosenListen && s.Advertise == ""
	switch {
	case !chosen || s.InMemory || s.NeverGuest:
		return Fixed
	case network.IsGuest(datadir.FormerAddr(s.Data)) && s.checkGuest() == nil:
		return presumedGuest
	}
	return presumedDirect
}

// checkGuest returns why a server with these settings cannot be a guest.
func (s Settings) checkGuest() error {
	if s.NeedsGossip {
		return errors.New("--resp-cluster and --resp-sentinel need gossip, in which a relayed peer takes no part")
	}
	return nil
}

const (
	// maxGuestCallBacks is the number of guests that one check asks, besides the reachable servers.
	maxGuestCallBacks = 3
	// roleInterval is the time between two attempts to confirm a role, while no peer has given evidence.
	roleInterval = 15 * time.Second
	// offerTimeout allows for a relay's survey of the ring.
	offerTimeout = 15 * time.Second
)

// mayBecomeGuest reports whether the server is free to change its address, and is a peer or may adopt that setting.
func (w *Watcher) mayBecomeGuest() bool {
	direct := w.Place.Role == presumedDirect || w.Place.Role == confirmedDirect
	return direct && w.relays != nil && (w.Settings.PeerToPeer || w.MayAdopt)
}

// checkNewAddress returns a *Change if the server is about to join at a new address, and must be a guest instead.
// Otherwise the ring would learn an address that leads nowhere, or to a machine in another home.
func (w *Watcher) checkNewAddress(ctx context.Context) error {
	if !w.mayBecomeGuest() || w.Place.Role == confirmedDirect || w.Data.FormerAddr() == w.Local.Addr {
		return nil
	}
	addrs := w.Seeds.Candidates(ctx)
	if !w.Settings.PeerToPeer && !w.findsPeer(ctx, addrs) {
		return nil
	}
	change, _ := w.seekRelay(ctx, w.callBacks(ctx, witnesses(addrs))) // watchDialable reports a refusal
	if change != nil {
		return change
	}
	return nil
}

// witnesses returns a sample of addrs whose attempts to connect decide a server's role.
func witnesses(addrs []string) []string {
	guests := slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return !network.IsGuest(addr) })
	return append(sample(WithoutGuests(addrs), maxCallBacks), sample(guests, maxGuestCallBacks)...)
}

// WithoutGuests returns the addresses that are not the names of guests.
func WithoutGuests(addrs []string) []string {
	return slices.DeleteFunc(slices.Clone(addrs), network.IsGuest)
}

// sample returns up to n of the addresses, in a random order.
func sample(addrs []string, n int) (some []string) {
	for _, i := range rand.Perm(len(addrs))[:min(len(addrs), n)] {
		some = append(some, addrs[i])
	}
	return some
}

// sharedAddresses are those of a carrier's NAT, and of some VPNs (RFC 6598).
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

func isPrivate(addr string) bool {
	ip := ipOf(addr)
	return ip.IsPrivate() || sharedAddresses.Contains(ip)
}

// neededRelays returns the reachable peers that the server at own needs as relays, judging by the attempts of other
// servers to connect to it. It returns none if the server should keep its address.
//
// One success vouches for a public address, because a single broken link is bridged. A private address can work for the
// peers in the same home, and for nobody else. If only guests fail to reach it, a relay helps only if its own address is
// not private too.
func neededRelays(own string, attempts []callBack) (relays []callBack) {
	succeeded := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" })
	failed := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure != "" })
	if !failed || succeeded && !isPrivate(own) {
		return nil
	}
	for _, c := range attempts {
		if c.PeerToPeer && !network.IsGuest(c.peer) && (c.Failure != "" || !isPrivate(c.peer)) {
			relays = append(relays, c)
		}
	}
	return relays
}

// seekRelay returns the change of role that the attempts call for. If the server needs a relay and gets none, it returns
// the reason instead. Both results are nil if the server should keep its address.
func (w *Watcher) seekRelay(ctx context.Context, attempts []callBack) (change *Change, refusal error) {
	if !w.mayBecomeGuest() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	for _, relay := range neededRelays(w.Local.Addr, attempts) {
		if err := w.Settings.checkGuest(); err != nil {
			return nil, err
		}
		if !relay.KnowsGuests {
			refusal = fmt.Errorf("%s runs an older release; upgrade all peers", relay.peer)
			continue
		}
		refusal = w.relays.AskOffer(ctx, relay.peer)
		if refusal == nil {
			return &Change{Role: confirmedGuest, reason: w.firstFailure(attempts).evidence() + ", so reachable peers will relay for this one"}, nil
		}
	}
	return nil, refusal
}

// confirmRole checks a presumed role once. A former guest may have become reachable. A peer with a private address can
// find out that it is not reachable only from a peer outside its own network, which may be a guest that joins later.
func (w *Watcher) confirmRole(ctx context.Context) error {
	guest := w.Place.Role == presumedGuest
	if !guest && !(w.mayBecomeGuest() && isPrivate(w.Local.Addr)) {
		return nil
	}
	// Bound: the loop ends with ctx.
	for {
		var change *Change
		var settled bool
		switch {
		case guest:
			change, settled = w.checkStillGuest(ctx)
		case w.Core.Ready() && w.hasGuests.Load():
			attempts := w.callBacks(ctx, witnesses(w.Seeds.Candidates(ctx)))
			change, _ = w.seekRelay(ctx, attempts) // without a relay, bridges still connect the server to the guests
			settled = slices.ContainsFunc(attempts, func(c callBack) bool { return network.IsGuest(c.peer) })
		}
		if change != nil && ctx.Err() == nil {
			return change
		}
		if settled {
			return nil
		}
		if err := w.Live.Sleep(ctx, roleInterval); err != nil {
			return nil
		}
	}
}

// checkStillGuest returns a change of role if the peers can connect to this guest. settled is false if no reachable peer
// has responded.
func (w *Watcher) checkStillGuest(ctx context.Context) (change *Change, settled bool) {
	attempts := w.callBacks(ctx, witnesses(w.Seeds.Candidates(ctx)))
	i := slices.IndexFunc(attempts, func(c callBack) bool { return !network.IsGuest(c.peer) })
	if i < 0 {
		return nil, false
	}
	own := w.DirectAddr
	reached := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" && !network.IsGuest(c.peer) })
	if reached && len(neededRelays(own, attempts)) == 0 {
		return &Change{Role: confirmedDirect, reason: "other peers can now connect to this one at " + own + ", so it no longer needs a relay"}, true
	}
	return nil, true
}
