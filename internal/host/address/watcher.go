package address

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// Ring is what a Watcher asks about the other servers.
type Ring interface {
	// Greet performs a handshake with each of the servers.
	Greet(ctx context.Context, addrs []string) []node.Greeting
	// Others returns the addresses of the ring neighbors and of other recently seen servers.
	Others() []string
	// Members returns the addresses of all other members, including the replicas that are down.
	Members(ctx context.Context) ([]string, error)
}

// Standing is whether the server is in its ring.
type Standing interface {
	// Outside notes why the server is not a member.
	Outside(why error)
	// StayingOut reports whether the server has left its ring before this start.
	StayingOut() bool
	// HasLeft reports whether a stopping server tells the others not to wait for it.
	HasLeft() bool
}

// Setup holds what a Watcher needs.
type Setup struct {
	Settings   Settings // with the addresses of Place
	Place      Placement
	Machine    Machine
	DirectAddr string // where the server accepts connections, which it advertises unless it is a guest
	MayAdopt   bool   // the server is new, and would adopt --peer-to-peer from its ring

	Data  *datadir.Dir
	Seeds *Seeds
	Local *rpc.Local
	Core  *node.Process
	Peers *rpc.Peers
	Reach *reach.Table
	Live  *node.Live
	Life  context.Context // ends when the server begins to stop
	Log   zerolog.Logger

	Ring     Ring
	Standing Standing
	Gate     *Gate
	Upgrade  *upgrade.Tracker
}

// Watcher checks that other servers can reach a running server, and plays its part in a ring with guests: as a guest, a
// relay or neither.
type Watcher struct {
	Setup
	relays   relayRPC // nil in a plaintext ring, which cannot authenticate a guest
	throttle telemetry.Throttle

	undialable    atomic.Pointer[undialableError] // see whyUndialable
	misadvertised atomic.Pointer[error]           // see checkAdvertised
	hasGuests     atomic.Bool

	mu   sync.Mutex
	left []string // see noteLeft
}

// NewWatcher must be called before server serves. server is nil in a plaintext ring.
func NewWatcher(s Setup, server *rpc.Server) *Watcher {
	w := &Watcher{Setup: s}
	if server != nil {
		w.relays = server.Internal(contract.InModule{}).EnableRelaying(contract.RelayHooks{
			DirectAddr: s.DirectAddr, Admit: w.admit, Exiting: w.exiting,
			Known: func() []string { return slices.Concat(s.Seeds.Cached(), s.Core.Known()) },
		})
		w.refresh()
	}
	return w
}

// BeforeJoin blocks until the server may try to join its ring. It returns a *Change if the server must restart first.
func (w *Watcher) BeforeJoin(ctx context.Context) error {
	if w.Place.Disconnected != nil {
		return w.awaitNetwork(ctx)
	}
	if err := w.checkNewAddress(ctx); err != nil {
		return err
	}
	return w.awaitRelay(ctx)
}

// Run watches until ctx ends, and then returns nil. It returns a *Change if the server must restart, and any other error if
// it must stop.
func (w *Watcher) Run(ctx context.Context) error {
	if w.Place.Disconnected != nil {
		return nil
	}
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.Go(func() error { return w.watchDialable(ctx) })
	tasks.Go(func() error { return w.confirmRole(ctx) })
	tasks.Go(func() error { return w.watchRelays(ctx) })
	if w.Place.Roams && w.Place.ip.IsValid() {
		tasks.Go(func() error { return w.watchAddress(ctx) })
	}
	return tasks.Wait()
}

// WhyOutside returns why the server's address keeps it from joining, or nil if that is not known to be the cause.
func (w *Watcher) WhyOutside() error {
	if err := w.whyNoRelay(); err != nil {
		return err
	}
	if failure := w.whyUndialable(); failure != nil {
		return failure
	}
	if err := w.misadvertised.Load(); err != nil {
		return *err
	}
	return nil
}

// Troubles returns what chord doctor needs to know about the server's address.
func (w *Watcher) Troubles() []*chordv1.Trouble { return w.whyUndialable().troubles() }

const (
	// addressInterval is the time between two checks of the machine's addresses.
	addressInterval = 2 * time.Second
	// confirmedInterval replaces it after a peer has confirmed an address that the routes do not suggest.
	confirmedInterval = 30 * time.Second
)

// awaitNetwork blocks a disconnected server. It returns a *Change when the server can start as usual.
func (w *Watcher) awaitNetwork(ctx context.Context) error {
	w.Standing.Outside(w.Place.Disconnected)
	w.Log.Warn().Msgf("not joining the ring yet, because %v; this peer will work offline until that changes", w.Place.Disconnected)
	// Bound: the loop ends with ctx.
	for {
		if err := w.Live.Sleep(ctx, addressInterval); err != nil {
			return err
		}
		if why := w.Place.given.whyDisconnected(ctx, w.Machine, w.Place.ip); why == nil {
			return &Change{Moved: true, Was: ipOf(w.Settings.Advertise), to: w.Place.ip, reason: "this machine is connected again"}
		}
	}
}

// routedAddress returns the address that the routes to the other peers suggest, or the zero Addr.
func (w *Watcher) routedAddress() netip.Addr {
	return routedAddress(w.Machine, w.Place.ip, slices.Concat(w.Data.Peers(), w.Settings.Join))
}

func (w *Watcher) moveTo(next netip.Addr) *Change {
	return &Change{Moved: true, Was: w.Place.ip, to: next, reason: "this machine's address is now " + next.String()}
}

// watchAddress returns a *Change when the machine has lost the server's address. It also does so if the routes suggest
// another address and no peer can connect to the current one, as when that is the address of a VPN.
func (w *Watcher) watchAddress(ctx context.Context) error {
	machine, current := w.Machine, w.Place.ip
	// Bound: the loop ends with ctx.
	for pause := addressInterval; ; {
		if err := w.Live.Sleep(ctx, pause); err != nil {
			return nil
		}
		pause = addressInterval
		next := w.routedAddress()
		switch {
		case next == current:
			continue
		case !machine.Has(current):
			next = cmp.Or(next, defaultAddress(machine))
		case len(w.Data.Peers())+len(w.Settings.Join) == 0 && w.Settings.Advertise != "" && w.Settings.Advertise != w.Settings.Listen:
			next = defaultAddress(machine) // A founder may have moved to a virtual interface while its network was down.
		case next.IsValid():
			attempts := w.callBacks(ctx, witnesses(w.Seeds.Candidates(ctx)))
			reached := slices.ContainsFunc(attempts, func(c callBack) bool { return c.Failure == "" && c.Alias == "" })
			if reached || len(attempts) == 0 { // silence says nothing about the address
				pause = confirmedInterval
				continue
			}
		}
		if next.IsValid() && next != current && ctx.Err() == nil {
			return w.moveTo(next)
		}
	}
}
