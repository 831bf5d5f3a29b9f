package host

import (
	"cmp"
	"errors"
	"net"
	"net/netip"

	"github.com/chordkv/chord/internal/base/platform"
)

// machineAddrs describes the IP addresses of this machine at the moment. Its methods send nothing.
type machineAddrs interface {
	// has reports whether the machine has the address, even on an interface that is down.
	has(ip netip.Addr) bool
	// source returns the address from which the machine would connect to another, or the zero Addr without a route.
	source(to netip.Addr) netip.Addr
	// first returns an address of the first connected network interface, preferably of IPv4, or the zero Addr.
	first() netip.Addr
}

// remoteAddrs holds an address of each IP version that normally matches only the default route, because it is reserved for
// documentation (RFC 5737 and RFC 3849). Nothing is sent to them.
var remoteAddrs = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")}

// defaultAddress returns the address to advertise if no peer suggests one, or the zero Addr if the machine is offline. It
// prefers that of the default route, because the first interface is often a bridge for containers or virtual machines.
func defaultAddress(machine machineAddrs) netip.Addr {
	for _, to := range remoteAddrs {
		if from := machine.source(to); from.IsGlobalUnicast() {
			return from
		}
	}
	return machine.first()
}

// systemAddrs asks the operating system.
type systemAddrs struct{}

var _ machineAddrs = systemAddrs{}

func (systemAddrs) has(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = conn.Close() // it was never used
	}
	return !errors.Is(err, platform.EADDRNOTAVAIL)
}

func (systemAddrs) source(to netip.Addr) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, defaultPort)))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return ipOf(conn.LocalAddr().String())
}

func (systemAddrs) first() (found netip.Addr) {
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

// ipOf returns the IP address in HOST:PORT, or the zero Addr if the host is a name.
func ipOf(addr string) netip.Addr {
	parsed, _ := netip.ParseAddrPort(addr)
	return parsed.Addr().Unmap()
}
