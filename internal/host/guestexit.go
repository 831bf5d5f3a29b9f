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

// checkNotSoleRelay returns an error if several guests would lose each other without this server. A single guest can
// continue alone.
func (r *relaying) checkNotSoleRelay(ctx context.Context) error {
	if !r.enabled() {
		return nil
	}
	guests := r.rpc.Guests()
	if len(guests) < 2 {
		return nil
	}
	others := r.member.joiner().Greet(ctx, withoutGuests(r.member.otherServers()))
	if slices.ContainsFunc(others, func(g node.Greeting) bool { return g.Err == nil && g.Member && g.PeerToPeer }) {
		return nil
	}
	return fmt.Errorf("this peer is the only relay of %d others, which cannot reach each other without it", len(guests))
}
