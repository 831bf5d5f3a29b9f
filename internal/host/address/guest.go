package address

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/reach"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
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
	_, member := w.Local.Cluster()
	former := w.Data.FormerAddr() // which an earlier release has not saved
	if !w.mayBecomeGuest() || w.Place.Role == confirmedDirect || former == w.Local.Addr || former == "" && member {
		return nil
	}
	addrs := w.Seeds.Candidates(ctx)
	if !w.Settings.PeerToPeer && !w.findsPeer(ctx, addrs) {
		return nil
	}
	change, _ := w.seekRelay(ctx, w.testAddress(ctx, addrs)) // watchDialable reports a refusal
	if change != nil {
		return change
	}
	return nil
}

// testAddress asks some of the servers at addrs to connect to this one. A private address may work only for them, so it
// then also asks those of their successors that may be in other networks.
func (w *Watcher) testAddress(ctx context.Context, addrs []string) []callBack {
	attempts := w.callBacks(ctx, witnesses(addrs))
	i := slices.IndexFunc(attempts, func(c callBack) bool { return c.Failure == "" && c.PeerToPeer && len(c.Nodes) > 0 })
	if i < 0 || !isPrivate(w.DirectAddr) {
		return attempts
	}
	view, _ := w.Peers.Neighbors(ctx, attempts[i].Nodes[0]) // without it, confirmRole asks them after the join
	var others []string
	for _, r := range view.Succs {
		asked := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Addr == r.Addr })
		if !asked && !isPrivate(r.Addr) && r.Addr != w.Local.Addr && !slices.Contains(others, r.Addr) {
			others = append(others, r.Addr)
		}
	}
	return append(attempts, w.callBacks(ctx, witnesses(others))...)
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
// If no server can connect, it needs a relay. Otherwise a failure is a broken link, which is bridged, unless the address is
// private and the other server is outside its network. A direct caller is outside if it sees the connections of this server
// come from another address. A guest may be outside if the ring has a relay with a public address.
func neededRelays(own string, attempts []callBack) (relays []callBack) {
	isolated := !slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" })
	guestFails := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure != "" && network.IsGuest(c.peer) })
	for _, c := range attempts {
		acrossNAT := c.Failure != "" && c.Source != ipOf(own).String()
		public := !isPrivate(c.peer) || !isPrivate(c.Addr)
		if c.PeerToPeer && !network.IsGuest(c.peer) && (isolated || isPrivate(own) && (acrossNAT || guestFails && public)) {
			relays = append(relays, c)
		}
	}
	return relays
}

// seekRelay returns the change that the attempts call for. If the server needs a relay and gets none, it returns
// the reason instead. Both results are nil if the server should keep its address.
func (w *Watcher) seekRelay(ctx context.Context, attempts []callBack) (change *Change, refusal error) {
	if !w.mayBecomeGuest() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	for _, relay := range neededRelays(w.Local.Addr, attempts) {
		if next := w.routedAddress(); w.Place.Roams && next.IsValid() && next != w.Place.ip { // which may need no relay
			return w.moveTo(next), nil
		}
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

// confirmRole checks the role of a running peer. A former guest may have become reachable. A peer with a private address can
// find out that it is not reachable only from a member outside its own network, so it asks each new one that may be.
func (w *Watcher) confirmRole(ctx context.Context) error {
	guest := w.Place.Role == presumedGuest
	if !guest && !(w.mayBecomeGuest() && isPrivate(w.Local.Addr)) {
		return nil
	}
	var asked []string
	// Bound: the loop ends with ctx.
	for {
		var change *Change
		if guest {
			var settled bool
			if change, settled = w.checkStillGuest(ctx); settled && change == nil {
				return nil
			}
		} else if w.Settings.PeerToPeer && w.Core.Ready() {
			others := w.Ring.Others()
			asked = slices.DeleteFunc(asked, func(addr string) bool { return !slices.Contains(others, addr) })
			attempts := w.callBacks(ctx, witnesses(slices.DeleteFunc(slices.Clone(others), func(addr string) bool {
				return isPrivate(addr) || slices.Contains(asked, addr)
			})))
			for _, c := range attempts {
				asked = append(asked, c.peer)
			}
			if w.firstFailure(attempts) != nil { // without a relay, bridges still connect the server to the others
				change, _ = w.seekRelay(ctx, append(attempts, w.callBacks(ctx, witnesses(others))...))
			}
		}
		if change != nil && ctx.Err() == nil {
			return change
		}
		if err := w.Live.Sleep(ctx, roleInterval); err != nil {
			return nil
		}
	}
}

// checkStillGuest returns a change of role if the peers can connect to this guest. settled is false if no reachable peer
// has responded.
func (w *Watcher) checkStillGuest(ctx context.Context) (change *Change, settled bool) {
	attempts := w.testAddress(ctx, w.Seeds.Candidates(ctx))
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

// Behind NAT or a firewall, a server's own calls arrive, so it sees only that its neighbors do not accept it. It finds
// the cause by asking other servers to connect to it.

const (
	// minDialCheck is the pause before the first check. Most joins have ended by then, and so need none.
	minDialCheck = 2 * time.Second
	maxDialCheck = 16 * time.Second
	// maxCallBacks is the number of servers that one check asks.
	maxCallBacks = 8
)

// callBack is the attempt of the server at the address peer to connect to this one.
type callBack struct {
	contract.CallBack
	peer string
}

// undialableError reports that another server could not connect to this one.
type undialableError struct {
	callBack
	own     string // address
	at      time.Time
	noRelay error // why the server has not become a guest, if it could have
}

func (e *undialableError) evidence() string {
	text := fmt.Sprintf("%s cannot connect back to %s (%s)", e.peer, e.own, e.Failure)
	own, _, _ := net.SplitHostPort(e.own)
	if net.ParseIP(own) != nil && e.Source != "" && e.Source != own {
		text += ", and sees this server's connections come from " + e.Source
	}
	if e.noRelay != nil {
		text += "; no peer can relay for it: " + e.noRelay.Error()
	}
	return text
}

func (e *undialableError) Error() string {
	return e.evidence() + "; " + strings.Join(doctor.UndialableRemedies(e.own, e.peer), "; ")
}

// troubles returns the error as chord doctor reads it. The receiver may be nil.
func (e *undialableError) troubles() []*chordv1.Trouble {
	if e == nil {
		return nil
	}
	at := e.at.UnixMilli()
	return []*chordv1.Trouble{{Kind: doctor.Undialable, Addr: e.peer, Text: e.evidence(), Count: 1, FirstMs: at, LastMs: at}}
}

// watchDialable reports when no other server can connect to this one, until ctx ends. If the server can become a guest
// instead, watchDialable returns a *Change.
func (w *Watcher) watchDialable(ctx context.Context) error {
	if w.Place.Role.IsGuest() {
		return nil
	}
	// A late server waits longer, because each check costs the others two handshakes.
	// Bound: the loop ends with ctx.
	for pause := minDialCheck; ; {
		if err := w.Live.Sleep(ctx, pause+4*w.Local.Internal(contract.InModule{}).Lateness().Grace("")); err != nil {
			return nil
		}
		if !w.shutOut() {
			w.undialable.Store(nil)
			pause = minDialCheck
			continue
		}
		pause = min(2*pause, maxDialCheck)
		attempts := w.testAddress(ctx, w.Seeds.Candidates(ctx))
		change, refusal := w.seekRelay(ctx, attempts)
		if change != nil && ctx.Err() == nil {
			return change
		}
		w.checkAdvertised(ctx, attempts)
		failure := w.firstFailure(attempts)
		if slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" }) {
			failure = nil // a single broken link is bridged
		} else if failure != nil {
			failure.noRelay = refusal
		}
		w.undialable.Store(failure)
		if w.whyUndialable() != nil && ctx.Err() == nil {
			w.throttle.Do("undialable", func() { w.Log.Error().Msg(failure.Error()) })
			if !w.Core.Ready() {
				w.Standing.Outside(failure)
			}
		}
	}
}

// shutOut reports whether the server is still trying to join, or a peer refuses its calls.
func (w *Watcher) shutOut() bool {
	if !w.Core.Ready() {
		return !w.Standing.StayingOut()
	}
	return slices.ContainsFunc(w.Reach.Links(), func(l reach.Link) bool { return l.State == reach.Refused })
}

// whyUndialable returns the failure that the last check has found, or nil if the server has been accepted since.
func (w *Watcher) whyUndialable() *undialableError {
	if failure := w.undialable.Load(); failure != nil && w.shutOut() {
		return failure
	}
	return nil
}

// checkAdvertised reports a seed that responds, but not at the address that the ring knows it by. The join would only fail
// with errors about lookups.
func (w *Watcher) checkAdvertised(ctx context.Context, attempts []callBack) {
	var found *error
	i := slices.IndexFunc(attempts, func(c callBack) bool { return c.Addr != c.peer && !network.IsGuest(c.Addr) })
	if i >= 0 && !w.Core.Ready() {
		seed := attempts[i]
		if h := w.Ring.Greet(ctx, []string{seed.Addr})[0]; (h.Err != nil || h.Addr != seed.Addr) && ctx.Err() == nil {
			err := fmt.Errorf("%s responds, but advertises %s, which this server cannot reach; restart that server with --advertise %[1]s, "+
				"or with another address at which all servers reach it", seed.peer, seed.Addr)
			w.throttle.Do("advertised", func() { w.Log.Error().Msg(err.Error()) })
			w.Standing.Outside(err)
			found = &err
		}
	}
	w.misadvertised.Store(found)
}

// firstFailure returns nil if no attempt has failed.
func (w *Watcher) firstFailure(attempts []callBack) *undialableError {
	i := slices.IndexFunc(attempts, func(c callBack) bool { return c.Failure != "" })
	if i < 0 {
		return nil
	}
	return &undialableError{callBack: attempts[i], own: w.Local.Addr, at: time.Now()}
}

// callBacks asks the given servers to connect to this one, and returns the attempts of those that have responded.
func (w *Watcher) callBacks(ctx context.Context, addrs []string) (attempts []callBack) {
	outcomes, errs := make([]contract.CallBack, len(addrs)), make([]error, len(addrs))
	var calls sync.WaitGroup
	for i, addr := range addrs {
		calls.Go(func() { outcomes[i], errs[i] = w.Peers.Internal(contract.InModule{}).AskCallBack(ctx, addr) })
	}
	calls.Wait()
	for i, addr := range addrs {
		if errs[i] == nil {
			attempts = append(attempts, callBack{outcomes[i], addr})
		}
	}
	return attempts
}
