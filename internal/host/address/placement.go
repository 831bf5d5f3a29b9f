package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/host/datadir"
)

// Settings holds the settings of a server that concern its address.
type Settings struct {
	Listen, Advertise string
	ChosenListen      bool     // the program has chosen Listen, not the user
	OtherListeners    []string // the other settings that can name an address to bind
	Join              []string
	Data              string // the data directory

	PeerToPeer   bool
	InMemory     bool
	StartOffline bool // the server may start without a network
	NeverGuest   bool
	NeedsGossip  bool // one of its frontends does
}

// ChoosesAdvertise reports whether the server listens on all addresses, and chooses the one that it advertises.
func (s Settings) ChoosesAdvertise() bool {
	host, port, err := Split(s.Listen)
	return s.PeerToPeer && s.Advertise == "" && err == nil && IsUnspecified(host) && port != 0
}

// Roams reports whether the server follows its machine's address. An in-memory server would lose its data by doing so,
// and a listener that the user has bound to the old address could not be opened again.
func (s Settings) Roams() bool {
	if !s.PeerToPeer || s.InMemory {
		return false
	}
	pinned := slices.ContainsFunc(s.OtherListeners, func(addr string) bool { return ipOf(addr).IsGlobalUnicast() })
	return !pinned && (s.ChoosesAdvertise() || s.ChosenListen && ipOf(s.Listen).IsGlobalUnicast())
}

// Placement says where a server runs during one start. The zero value keeps the addresses of the Settings.
type Placement struct {
	Listen, Advertise string // replace the settings, unless they are empty
	Role              Role
	Roams             bool // the server follows its machine's address

	Disconnected error    // why the server has started without a network, or nil
	Unavailable  []string // the OtherListeners that a disconnected server cannot bind

	ip    netip.Addr // the address that the server has chosen, or had last
	given Settings   // of a disconnected server
}

// First returns what Choose starts from at a server's first start in this program.
func First(s Settings) Placement {
	p := Placement{Role: s.firstRole(), ip: ipOf(s.Listen)}
	if s.ChoosesAdvertise() && s.Roams() { // the default route need not lead to the other peers
		p.ip = ipOf(datadir.FormerAddr(s.Data))
	}
	return p
}

// Choose returns the placement of a start. last comes from First, from Change.Apply or from the previous call. Choose
// waits until the machine has an address if it needs one, and reports false if ctx ends first.
func Choose(ctx context.Context, s Settings, machine Machine, last Placement, log zerolog.Logger) (_ Placement, ok bool) {
	p := Placement{Role: last.Role, ip: last.ip}
	if why := s.whyDisconnected(ctx, machine, p.ip); why != nil {
		// The server keeps its former address, by which its replica sets know it.
		p.Disconnected, p.given, p.Advertise = why, s, s.Advertise
		if s.ChoosesAdvertise() {
			p.Advertise = datadir.FormerAddr(s.Data)
		}
		p.Advertise = cmp.Or(p.Advertise, s.Listen)
		p.Unavailable = slices.DeleteFunc(slices.Clone(s.OtherListeners), func(addr string) bool { return canBind(ctx, machine, addr) })
		return p, true
	}
	if !s.Roams() && !s.ChoosesAdvertise() {
		return p, true
	}
	if p.ip = awaitAddress(ctx, machine, p.ip, s.Join, log); !p.ip.IsValid() {
		return p, false
	}
	p.Roams = s.Roams()
	_, port, _ := net.SplitHostPort(s.Listen)
	if addr := net.JoinHostPort(p.ip.String(), port); s.ChoosesAdvertise() {
		p.Advertise = addr
	} else {
		p.Listen = addr
	}
	return p, true
}

// BindAddr returns the address of the server's main listener, given its setting.
func (p Placement) BindAddr(listen string) string {
	host, port, _ := net.SplitHostPort(listen)
	if p.Disconnected != nil && !IsUnspecified(host) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// Change is the error that ends a server which must restart in another place. It restarts within the program, because its
// listeners, its certificate and all its virtual nodes contain the address.
type Change struct {
	Moved bool       // the machine has another address, or is connected again
	Was   netip.Addr // if Moved
	Role  Role       // the new role, unless Moved

	to     netip.Addr // if Moved, the first choice for the next start
	reason string
}

// Error implements error.
func (c *Change) Error() string { return c.reason }

// Apply returns what Choose starts from after the change.
func (c *Change) Apply(s Settings, last Placement) Placement {
	if c.Moved {
		return Placement{Role: s.firstRole(), ip: c.to}
	}
	return Placement{Role: c.Role, ip: last.ip}
}

// currentAddress returns the address at which a server starts, which is last if the machine still has it. It returns the
// zero Addr if the machine has no address.
func currentAddress(machine Machine, last netip.Addr, seeds []string) netip.Addr {
	if last.IsGlobalUnicast() && machine.Has(last) {
		return last
	}
	return cmp.Or(routedAddress(machine, last, seeds), defaultAddress(machine))
}

// awaitAddress waits until there is a currentAddress. It returns the zero Addr if ctx ends first.
func awaitAddress(ctx context.Context, machine Machine, last netip.Addr, seeds []string, log zerolog.Logger) netip.Addr {
	// Bound: the loop ends with ctx.
	for attempt := 0; ; attempt++ {
		if ip := currentAddress(machine, last, seeds); ip.IsValid() {
			return ip
		}
		if attempt == 0 {
			log.Warn().Msg("waiting for this machine to get a network address; --listen HOST:PORT sets a fixed one")
		}
		select {
		case <-ctx.Done():
			return netip.Addr{}
		case <-time.After(addressInterval):
		}
	}
}

// routedAddress returns current if the machine reaches any of the peers from it. Otherwise it returns the address from
// which the machine reaches the most peers, or the zero Addr if it has no route to any.
func routedAddress(machine Machine, current netip.Addr, peers []string) (best netip.Addr) {
	votes := make(map[netip.Addr]int)
	for _, peer := range peers {
		to := ipOf(peer)
		if ips, _ := network.LastKnown(network.NameOf(peer)); len(ips) > 0 {
			to, _ = netip.AddrFromSlice(ips[0].IP)
		}
		if !to.IsGlobalUnicast() {
			continue
		}
		from := machine.Source(to.Unmap())
		if !from.IsGlobalUnicast() {
			continue
		}
		if from == current {
			return current
		}
		votes[from]++
		if votes[from] > votes[best] {
			best = from
		}
	}
	return best
}

// A peer with --work-offline serves the clients on its machine even if that machine has no network. It therefore also
// listens on the loopback address. If it starts without the address at which its peers would reach it, it is disconnected:
// it listens only on addresses that the machine has, and makes no attempt to join, so the ring learns no useless address.
// It restarts within the program when the address is there, like a peer that has moved.

var errNoNetwork = errors.New("this machine has no network address")

// whyDisconnected returns nil if the server can start as usual, or has no copy with which it could work offline. last is the
// address that it had before.
func (s Settings) whyDisconnected(ctx context.Context, machine Machine, last netip.Addr) error {
	if !s.StartOffline || datadir.FormerAddr(s.Data) == "" {
		return nil
	}
	lacks := func(addr string) bool { return !canBind(ctx, machine, addr) }
	switch {
	case s.Roams() || s.ChoosesAdvertise():
		if !currentAddress(machine, last, s.Join).IsValid() {
			return errNoNetwork
		}
	case !canBind(ctx, machine, s.Listen):
		return fmt.Errorf("%s, which --listen names, is not an address of this machine at the moment", s.Listen)
	case slices.ContainsFunc(s.OtherListeners, lacks) && !defaultAddress(machine).IsValid():
		return errNoNetwork
	}
	return nil
}

// canBind reports false if addr names a host that this machine is not at the moment.
func canBind(ctx context.Context, machine Machine, addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || IsUnspecified(host) || IsLoopback(host) {
		return true
	}
	if ip := ipOf(addr); ip.IsValid() {
		return machine.Has(ip)
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	ips, _ := network.Lookup(ctx, host) // a name that does not resolve cannot be bound either
	return slices.ContainsFunc(ips, func(found net.IPAddr) bool {
		ip, _ := netip.AddrFromSlice(found.IP)
		return machine.Has(ip.Unmap())
	})
}

// Machine describes the IP addresses of this machine at the moment. Its methods send nothing.
type Machine interface {
	// Has reports whether the machine has the address, even on an interface that is down.
	Has(ip netip.Addr) bool
	// Source returns the address from which the machine would connect to another, or the zero Addr without a route.
	Source(to netip.Addr) netip.Addr
	// First returns an address of the first connected network interface, preferably of IPv4, or the zero Addr.
	First() netip.Addr
}

// remoteAddrs holds an address of each IP version that normally matches only the default route, because it is reserved for
// documentation (RFC 5737 and RFC 3849). Nothing is sent to them.
var remoteAddrs = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")}

// defaultAddress returns the address to advertise if no peer suggests one, or the zero Addr if the machine is offline. It
// prefers that of the default route, because the first interface is often a bridge for containers or virtual machines.
func defaultAddress(machine Machine) netip.Addr {
	for _, to := range remoteAddrs {
		if from := machine.Source(to); from.IsGlobalUnicast() {
			return from
		}
	}
	return machine.First()
}

// System asks the operating system.
type System struct{}

var _ Machine = System{}

// Has implements Machine.
func (System) Has(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close() // it was never used
	}
	return !errors.Is(err, platform.EADDRNOTAVAIL)
}

// Source implements Machine.
func (System) Source(to netip.Addr) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, DefaultPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return ipOf(conn.LocalAddr().String())
}

// First implements Machine.
func (System) First() (found netip.Addr) {
	interfaces, _ := net.Interfaces() // after an error, the caller reports that it has found no address
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			prefix, err := netip.ParsePrefix(a.String())
			if err != nil || !prefix.Addr().IsGlobalUnicast() || i.Flags&(net.FlagRunning|net.FlagLoopback) != net.FlagRunning {
				continue
			}
			if prefix.Addr().Is4() {
				return prefix.Addr()
			}
			found = cmp.Or(found, prefix.Addr())
		}
	}
	return found
}

// OwnHost returns the address by which this machine reaches the first of the others that it can reach.
func OwnHost(ctx context.Context, join []string) (string, error) {
	if len(join) == 0 {
		return "127.0.0.1", nil
	}
	var errs []error
	for _, addr := range join {
		if strings.Contains(addr, "://") {
			continue
		}
		conn, err := new(net.Dialer).DialContext(ctx, "udp", addr) // which sends nothing
		if err != nil {
			errs = append(errs, err)
			continue
		}
		defer conn.Close()
		own, _, err := net.SplitHostPort(conn.LocalAddr().String())
		return own, err
	}
	return "", fmt.Errorf("listen: cannot derive this server's address from --join; set --listen: %w", errors.Join(errs...))
}
