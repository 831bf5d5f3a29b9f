package host

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/ring"
)

// A peer that the others cannot connect to becomes a guest: it advertises a name instead of its address, and reachable
// peers relay for it (see rpc/internal/relay). This file decides which of the two a peer is. A change takes a restart
// within the program, as a new address does; see roaming.go.

// role says whether a server is a guest, and how certain that is.
type role uint8

const (
	fixedAddress role = iota // the server cannot become a guest
	presumedDirect
	confirmedDirect
	presumedGuest // it was a guest before this start or move
	confirmedGuest
)

func (r role) isGuest() bool { return r == presumedGuest || r == confirmedGuest }

// roleError ends a server that must restart in another role.
type roleError struct {
	to       role
	evidence string
}

func (e *roleError) Error() string {
	if e.to.isGuest() {
		return e.evidence + ", so reachable peers will relay for this one"
	}
	return e.evidence + ", so it no longer needs a relay"
}

// firstRole returns the role in which a server starts, or restarts at a new address. An in-memory server would lose its
// data by changing its role.
func (c Config) firstRole(o Options) role {
	chosen := c.choosesAdvertise() || c.ChosenListen && c.Advertise == ""
	switch {
	case !chosen || c.Store == StoreMemory || c.Insecure || o.NeverGuest:
		return fixedAddress
	case network.IsGuest(readFormerAddr(c.Data)) && c.checkGuest() == nil:
		return presumedGuest
	}
	return presumedDirect
}

// checkGuest returns why a server with these settings cannot be a guest.
func (c Config) checkGuest() error {
	if enabled(c.RespCluster) || enabled(c.RespSentinel) {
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
func (m *member) mayBecomeGuest() bool {
	adopts := m.options.AsPeer != nil && ring.ServerID(m.local.Identity.Process).Provisional()
	direct := m.options.role == presumedDirect || m.options.role == confirmedDirect
	return direct && m.relaying.enabled() && (m.cfg.PeerToPeer || adopts)
}

// joinsAsGuest reports whether the server is a guest that does not know the ring's members yet. It needs bridges even so,
// because a member in a relay's home may have a private address. That member finds out only after the guest has joined.
func (m *member) joinsAsGuest() bool { return m.options.role.isGuest() && !m.core.Ready() }

// checkNewAddress returns a *roleError if the server is about to join at a new address, and must be a guest instead.
// Otherwise the ring would learn an address that leads nowhere, or to a machine in another home.
func (m *member) checkNewAddress(ctx context.Context) error {
	if !m.mayBecomeGuest() || m.options.role == confirmedDirect || m.formerAddr() == m.local.Addr {
		return nil
	}
	addrs := m.seeds.candidates(ctx)
	if !m.cfg.PeerToPeer && !m.relaying.findsPeer(ctx, addrs) {
		return nil
	}
	change, _ := m.seekRelay(ctx, m.callBacks(ctx, witnesses(addrs))) // watchDialable reports a refusal
	if change != nil {
		return change
	}
	return nil
}

// prepareRole runs before a restart in another role. A guest's name follows from the seed of its ID, and other joiners wait
// for it under that name. A provisional ID from an earlier run of the program may be a copy, and would get another seed
// with the final ID, so a future guest replaces it now; see node.Joiner.FreshID.
func (m *member) prepareRole(to role) error {
	_, belongs := m.local.Cluster()
	id, fresh := ring.ServerID(m.local.Identity.Process), m.options.id.Seed()
	if !to.isGuest() || belongs || m.legacy != nil || !id.Provisional() || id == fresh {
		return nil
	}
	if err := m.data.dir.SetServerID(fresh); err != nil {
		return fmt.Errorf("cannot save the server ID: %w", err)
	}
	return nil
}

// witnesses returns a sample of addrs whose attempts to connect decide a server's role.
func witnesses(addrs []string) []string {
	guests := slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return !network.IsGuest(addr) })
	return append(sample(withoutGuests(addrs), maxCallBacks), sample(guests, maxGuestCallBacks)...)
}

func withoutGuests(addrs []string) []string {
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
func (m *member) seekRelay(ctx context.Context, attempts []callBack) (change *roleError, refusal error) {
	if !m.mayBecomeGuest() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	for _, relay := range neededRelays(m.local.Addr, attempts) {
		if err := m.cfg.checkGuest(); err != nil {
			return nil, err
		}
		if !relay.KnowsGuests {
			refusal = fmt.Errorf("%s runs an older release; upgrade all peers", relay.peer)
			continue
		}
		refusal = m.relaying.rpc.AskOffer(ctx, relay.peer)
		if refusal == nil {
			return &roleError{confirmedGuest, m.firstFailure(attempts).evidence()}, nil
		}
	}
	return nil, refusal
}

// confirmRole checks a presumed role once. A former guest may have become reachable. A peer with a private address can
// find out that it is not reachable only from a peer outside its own network, which may be a guest that joins later.
func (m *member) confirmRole(ctx context.Context) {
	guest := m.options.role == presumedGuest
	if !guest && !(m.mayBecomeGuest() && isPrivate(m.local.Addr)) {
		return
	}
	// Bound: the loop ends with ctx.
	for {
		var change *roleError
		var settled bool
		switch {
		case guest:
			change, settled = m.checkStillGuest(ctx)
		case m.core.Ready() && m.relaying.hasGuests.Load():
			attempts := m.callBacks(ctx, witnesses(m.seeds.candidates(ctx)))
			change, _ = m.seekRelay(ctx, attempts) // without a relay, bridges still connect the server to the guests
			settled = slices.ContainsFunc(attempts, func(c callBack) bool { return network.IsGuest(c.peer) })
		}
		if change != nil && ctx.Err() == nil {
			m.fail(change)
			return
		}
		if settled {
			return
		}
		if err := m.live.Sleep(ctx, roleInterval); err != nil {
			return
		}
	}
}

// checkStillGuest returns a change of role if the peers can connect to this guest. settled is false if no reachable peer
// has responded.
func (m *member) checkStillGuest(ctx context.Context) (change *roleError, settled bool) {
	attempts := m.callBacks(ctx, witnesses(m.seeds.candidates(ctx)))
	i := slices.IndexFunc(attempts, func(c callBack) bool { return !network.IsGuest(c.peer) })
	if i < 0 {
		return nil, false
	}
	own := m.relaying.directAddr
	reached := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" && !network.IsGuest(c.peer) })
	if reached && len(neededRelays(own, attempts)) == 0 {
		return &roleError{confirmedDirect, "other peers can now connect to this one at " + own}, true
	}
	return nil, true
}

// directAddress returns the address at which a server accepts connections, which it advertises unless it is a guest.
func directAddress(cfg Config, listener net.Listener) string {
	if cfg.Advertise != "" {
		return cfg.Advertise
	}
	return listener.Addr().String()
}
