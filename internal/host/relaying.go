package host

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

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

const (
	// relayingInterval is the time between two looks at the ring's guests, and at a guest's relays.
	relayingInterval = time.Second
	// seedsEvery is the number of those looks after which a guest resolves --join again.
	seedsEvery = 15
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

// relaying is a server's part in a ring with guests, as a guest, a relay or neither.
type relaying struct {
	*env
	member *member
	gate   guestGate

	rpc        relayRPC // nil in a plaintext ring, which cannot authenticate a guest
	directAddr string
	hasGuests  atomic.Bool
	seeds      atomic.Pointer[[]string] // of a guest

	mu   sync.Mutex
	left []string // see noteLeft
}

func (r *relaying) enabled() bool { return r.rpc != nil }

// knownSeeds returns the addresses that a guest has last found in --join and in its data directory. It never blocks.
func (r *relaying) knownSeeds() []string {
	if seeds := r.seeds.Load(); seeds != nil {
		return *seeds
	}
	return nil
}

// enableRelaying must run before the RPC server serves.
func (p *process) enableRelaying() {
	if p.encryption.guard == nil {
		return
	}
	r := p.member.relaying
	releases := &upgradeRing{process: p}
	r.gate.members, r.gate.greet, r.gate.surveying = releases.Members, releases.Greet, semaphore.NewWeighted(1)
	r.gate.known = r.core.Known
	r.directAddr = directAddress(p.cfg, p.listener)
	r.rpc = p.server.Internal(contract.InModule{}).EnableRelaying(contract.RelayHooks{
		DirectAddr: r.directAddr, Admit: r.admit, Exiting: r.exiting,
		Known: func() []string { return slices.Concat(r.knownSeeds(), r.core.Known()) },
	})
	r.refresh()
}

// refresh determines whether the ring has guests. The remembered addresses do not count, so that a ring whose guests
// have left admits an older release again.
func (r *relaying) refresh() (hasGuests bool) {
	if !r.cfg.PeerToPeer && !r.options.role.isGuest() {
		return false
	}
	hasGuests = r.options.role.isGuest() || len(r.rpc.Guests()) > 0 || r.neighborsIncludeGuest() || len(r.replicaGuests()) > 0
	r.hasGuests.Store(hasGuests)
	r.rpc.SetRingHasGuests(hasGuests)
	return hasGuests
}

func (r *relaying) neighborsIncludeGuest() bool {
	return slices.ContainsFunc(r.core.Nodes(), func(n ring.Ref) bool {
		view, _ := r.core.Neighbors(n.ID) // empty until the node has joined
		return network.IsGuest(view.Pred.Addr) || slices.ContainsFunc(view.Succs, func(s ring.Ref) bool { return network.IsGuest(s.Addr) })
	})
}

// replicaGuests returns the guests in this server's replica sets, with repetitions. It covers the guests that are down,
// and a ring that is restarting.
func (r *relaying) replicaGuests() (guests []string) {
	if !slices.ContainsFunc(r.core.Known(), network.IsGuest) { // which spares most rings the read
		return nil
	}
	promises, _ := r.member.data.records.Deeds() // the store reports its own failures
	self := r.core.Nodes()[0].ID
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
func (r *relaying) admit(ctx context.Context, guest string) error {
	if !r.cfg.PeerToPeer {
		return errors.New("only a server with --peer-to-peer relays")
	}
	r.noteLeft(guest, false)
	if hasGuests := r.refresh(); hasGuests { // older servers are refused already
		return nil
	}
	if r.core.Ready() {
		return r.gate.check(ctx)
	}
	if slices.Contains(r.core.Known(), guest) { // this server may find its ring only through that guest
		return nil
	}
	return errors.New("the server has not joined its ring yet")
}

// findsPeer reports whether one of the servers at addrs has the setting --peer-to-peer. It does not wait for the
// others once a member has responded, because a single member without the setting prevents its adoption.
func (r *relaying) findsPeer(ctx context.Context, addrs []string) bool {
	ctx, found := context.WithTimeout(ctx, maxWalkTime)
	defer found()
	var calls sync.WaitGroup
	var isPeer atomic.Bool
	for _, addr := range sample(addrs, maxCallBacks) {
		calls.Go(func() {
			peer, member := r.rpc.IsPeerToPeer(ctx, addr)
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

// run keeps track of the ring's guests, and of this guest's relays, until ctx ends.
func (r *relaying) run(ctx context.Context) {
	guest := r.options.role.isGuest()
	if !r.enabled() || !r.cfg.PeerToPeer && !guest {
		return
	}
	var relays []string
	// Bound: the loop ends with ctx.
	for round := 1; r.live.Sleep(ctx, relayingInterval) == nil; round++ {
		r.refresh()
		if !guest {
			continue
		}
		if round%seedsEvery == 0 {
			r.seeds.Store(new(r.member.seeds.candidates(ctx)))
		}
		status := r.rpc.Status()
		switch {
		case status.DuplicateAt != "":
			r.fail(r.markDuplicate(status.DuplicateAt))
			return
		case status.Err != nil:
			r.logThrottle.Do("no relay", func() { r.log.Warn().Err(status.Err).Msg(errNoRelay.Error()) })
		case len(status.Relays) > 0 && !slices.Equal(status.Relays, relays):
			r.log.Info().Strs("relays", status.Relays).Msg("other peers reach this one through relays")
		}
		relays = status.Relays
	}
}

var errNoRelay = errors.New("this peer accepts no connections, and no reachable peer relays for it")

// whyNoRelay returns nil unless the server is a guest whose attempts to register have failed.
func (r *relaying) whyNoRelay() error {
	if !r.options.role.isGuest() {
		return nil
	}
	if err := r.rpc.Status().Err; err != nil {
		return fmt.Errorf("%w: %s", errNoRelay, err.Error())
	}
	return nil
}

// awaitRelay delays a guest's first attempt to join, which would fail without a relay. It also keeps a copy of a running
// guest out of the ring. The two have the same address, so only a relay can tell them apart.
func (r *relaying) awaitRelay(ctx context.Context) error {
	if !r.options.role.isGuest() {
		return nil
	}
	r.seeds.Store(new(r.member.seeds.candidates(ctx)))
	for range firstRelayWait / firstRelayPoll {
		status := r.rpc.Status()
		if status.DuplicateAt != "" {
			return r.markDuplicate(status.DuplicateAt)
		}
		if len(status.Relays) > 0 {
			break
		}
		if err := r.live.Sleep(ctx, firstRelayPoll); err != nil {
			return err
		}
	}
	return nil
}

func (r *relaying) markDuplicate(relay string) error {
	return r.member.markDuplicate(&duplicateError{r.cfg.Data, fmt.Sprintf("it responded through the relay %s at %s", relay, time.Now().UTC().Format(time.RFC3339))})
}

// status returns what chord doctor needs, or nil if the ring has no guests.
func (r *relaying) status() *chordv1.RelayStatus {
	switch {
	case r.options.role.isGuest():
		s := r.rpc.Status()
		m := &chordv1.RelayStatus{Relays: s.Relays}
		if s.Err != nil {
			m.Error = strings.ToValidUTF8(s.Err.Error(), "?")
		}
		return m
	case r.hasGuests.Load():
		return new(chordv1.RelayStatus)
	}
	return nil
}
