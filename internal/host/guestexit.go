package host

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/node"
)

// Guests take no part in gossip, but forced elections depend on its leave notices. The notices from and to a guest
// therefore travel by RPC.

const (
	// exitNoticeTimeout limits how long a stop waits for guests that do not respond. It is part of ExitTime.
	exitNoticeTimeout = time.Second
	// guestExitNoticeTimeout replaces it on a guest, which needs no time for gossip.
	guestExitNoticeTimeout = 2 * gossipLeaveTimeout
	// A peer that has announced its exit is polled until it has stopped, for at most exitWait.
	exitPoll = 100 * time.Millisecond
	exitWait = time.Minute
)

// announceExit sends the notices that gossip does not carry. It must run while the RPC server does, because a relay's
// connections to its guests end with that server. It ignores the end of ctx, because the notices matter most when the
// handoff has run out of time.
func (r *relaying) announceExit(ctx context.Context) {
	if !r.hasGuests.Load() {
		return
	}
	timeout := exitNoticeTimeout
	if r.options.role.isGuest() {
		timeout = guestExitNoticeTimeout
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	var calls sync.WaitGroup
	for _, addr := range r.member.otherServers() {
		if r.options.role.isGuest() || network.IsGuest(addr) {
			calls.Go(func() { _ = r.rpc.AnnounceExit(ctx, addr, r.member.hasLeft()) }) // a peer that misses it sees a crash
		}
	}
	calls.Wait()
}

// exiting implements contract.RelayHooks.Exiting. The ring gets the notice only once the peer has stopped, because any
// later response of the peer would cancel the notice.
func (r *relaying) exiting(id node.Identity, addr string, left bool) {
	life := r.member.life.Load()
	if life == nil {
		return
	}
	r.live.Go(func() {
		ctx, cancel := context.WithTimeout(*life, exitWait)
		defer cancel()
		stopped := r.awaitStop(ctx, id, addr)
		switch {
		case stopped && left:
			r.noteLeft(addr, true)
			r.upgrade.Left(id.String())
			r.core.HearLeft(ctx, id.Refs(addr))
		case stopped:
			r.core.HearStopped(ctx, id.Refs(addr))
		}
	})
}

// awaitStop reports whether the server at addr has stopped responding. It reports false if the server has restarted.
func (r *relaying) awaitStop(ctx context.Context, id node.Identity, addr string) bool {
	// Bound: ctx has a deadline.
	for r.live.Sleep(ctx, exitPoll) == nil {
		h, err := r.member.peers.Hello(ctx, addr)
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
func (r *relaying) noteLeft(guest string, left bool) {
	known := r.core.Known()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.left = slices.DeleteFunc(r.left, func(addr string) bool { return addr == guest || !slices.Contains(known, addr) })
	if left && network.IsGuest(guest) {
		r.left = append(r.left, guest)
	}
}

// dependents returns the guests that may need this relay. A guest that sleeps is not registered, and may not be a replica
// any more, but it returns with its data.
func (r *relaying) dependents() []string {
	guests := slices.Concat(r.member.otherServers(), r.replicaGuests())
	r.mu.Lock()
	guests = slices.DeleteFunc(guests, func(addr string) bool { return !network.IsGuest(addr) || slices.Contains(r.left, addr) })
	r.mu.Unlock()
	guests = append(guests, r.rpc.Guests()...)
	slices.Sort(guests)
	return slices.Compact(guests)
}

// checkNotSoleRelay returns an error if several guests would lose each other without this server. A single guest can
// continue alone.
func (r *relaying) checkNotSoleRelay(ctx context.Context) error {
	if !r.enabled() || !r.cfg.PeerToPeer || r.options.role.isGuest() {
		return nil
	}
	guests := r.dependents()
	if len(guests) < 2 {
		return nil
	}
	// A guest in this server's own network responds at its former address too.
	canRelay := func(g node.Greeting) bool {
		return g.Err == nil && g.Member && g.PeerToPeer && !network.IsGuest(g.Addr)
	}
	if slices.ContainsFunc(r.member.joiner().Greet(ctx, withoutGuests(r.member.otherServers())), canRelay) {
		return nil
	}
	return fmt.Errorf("this peer is the only relay of %d others, which cannot reach each other without it", len(guests))
}
