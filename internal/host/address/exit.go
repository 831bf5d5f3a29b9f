package address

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
