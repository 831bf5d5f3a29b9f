package address

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/chordkv/chord/internal/base/platform"
)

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
