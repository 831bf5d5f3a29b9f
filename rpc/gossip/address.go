package gossip

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/pace"
)

// Members know each other by IP address, and memberlist cannot change its own. If the advertised name resolves to a new
// address, for example because DNS still had that of the previous pod, the Gossip therefore replaces its memberlist.

const (
	// resolveTimeout is how long a lookup of the advertised name may delay gossip before the last known address serves.
	resolveTimeout = 2 * time.Second
	// resolveTicks is the number of probe intervals between two lookups of the advertised name.
	resolveTicks = 3
	// rejoinTicks is the number of probe intervals for which a member announces its new address. The others accept it only
	// after they have given up the old one.
	rejoinTicks = 10
)

// resolve returns the IP addresses of HOST:PORT. memberlist would look names up in a way of its own.
func resolve(ctx context.Context, addr string, lookup func(context.Context, string) ([]net.IPAddr, error)) (all []netip.AddrPort, err error) {
	host, portText, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "udp", portText)
	if err != nil {
		return nil, err
	}
	ips, err := lookup(ctx, host)
	for _, each := range ips {
		ip, _ := netip.AddrFromSlice(each.IP) // a resolver returns only valid addresses
		all = append(all, netip.AddrPortFrom(ip.Unmap().WithZone(each.Zone), uint16(port)))
	}
	return all, err
}

// lookupOwn is like network.Resolve, but waits longer for a current answer.
func lookupOwn(ctx context.Context, host string) ([]net.IPAddr, error) {
	soon, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := network.Refresh(soon, host)
	if err != nil {
		return network.Resolve(ctx, host)
	}
	return ips, nil
}

// receivesAt reports whether ip is certainly an address of the Listener. Behind NAT, the right address is not.
func (l *Listener) receivesAt(ip netip.Addr) bool {
	if bound := l.tcp.Addr().(*net.TCPAddr).IP; !bound.IsUnspecified() {
		return bound.Equal(ip.AsSlice())
	}
	addrs, _ := net.InterfaceAddrs() // without them, DNS decides
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		own, ok := a.(*net.IPNet)
		return ok && own.IP.Equal(ip.AsSlice())
	})
}

// followName keeps the advertised address in line with the advertised name, until ctx ends.
func (g *Gossip) followName(ctx context.Context, cfg Config, log zerolog.Logger) {
	rejoins := 0
	for tick := 1; ; tick++ {
		if pace.Sleep(ctx, cfg.ProbeInterval) != nil {
			return
		}
		// An address of this machine is kept, because another DNS cache may still have the stale answer.
		if old := g.listener.member.Load().advertise; tick%resolveTicks == 0 && !g.listener.receivesAt(old.Addr()) {
			current, err := resolve(ctx, cfg.Advertise, lookupOwn)
			if err == nil && ctx.Err() == nil && !slices.Contains(current, old) {
				err = g.move(current[0], cfg, log)
				log.Info().Err(err).Stringer("old", old).Stringer("new", current[0]).Msg("the advertised name has a new IP address; rejoining gossip")
				rejoins = rejoinTicks
			}
		}
		if rejoins == 0 || ctx.Err() != nil {
			continue
		}
		if others := g.watch.others(); len(others) > 0 {
			_, _ = g.list.Load().Join([]string{others[rand.N(len(others))].Addr}) // the next tick tries again
		}
		rejoins--
		if rejoins == 0 {
			g.watch.dropInherited()
		}
	}
}

// move replaces the memberlist by one that advertises the given address.
func (g *Gossip) move(to netip.AddrPort, cfg Config, log zerolog.Logger) error {
	old, before := g.list.Load(), g.listener.member.Load()
	old.replaced.Store(true)
	_ = old.Leave(cfg.ProbeInterval) // if it times out, the probes of the old address fail instead
	g.watch.inherit()
	after := *before
	after.advertise = to
	g.listener.member.Store(&after)
	if err := g.create(cfg, log); err != nil {
		g.listener.member.Store(before)
		return err
	}
	_ = g.list.Load().UpdateNode(time.Nanosecond) // AdvertiseListeners may have told only the old list
	return old.Shutdown()
}

// create starts a memberlist, and makes it the current one.
func (g *Gossip) create(cfg Config, log zerolog.Logger) (err error) {
	list := &instance{watch: g.watch}
	settings := g.settings(cfg, log)
	settings.Events, settings.Transport = list, sharedTransport{g.transport, list}
	if list.Memberlist, err = memberlist.Create(settings); err != nil {
		return err
	}
	g.list.Store(list)
	return nil
}

// instance is a memberlist that passes its events to the watch until it is replaced. Its timers can fire after that.
type instance struct {
	*memberlist.Memberlist
	watch    *watch
	replaced atomic.Bool
}

// NotifyJoin implements memberlist.EventDelegate.
func (i *instance) NotifyJoin(n *memberlist.Node) { i.pass(i.watch.NotifyJoin, n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (i *instance) NotifyUpdate(n *memberlist.Node) { i.pass(i.watch.NotifyUpdate, n) }

// NotifyLeave implements memberlist.EventDelegate.
func (i *instance) NotifyLeave(n *memberlist.Node) { i.pass(i.watch.NotifyLeave, n) }

func (i *instance) pass(notify func(*memberlist.Node), n *memberlist.Node) {
	if !i.replaced.Load() {
		notify(n)
	}
}

// sharedTransport is a transport that outlives a replaced instance.
type sharedTransport struct {
	memberlist.NodeAwareTransport
	user *instance
}

// Shutdown implements memberlist.Transport.
func (t sharedTransport) Shutdown() error {
	if t.user.replaced.Load() {
		return nil
	}
	return t.NodeAwareTransport.Shutdown()
}
