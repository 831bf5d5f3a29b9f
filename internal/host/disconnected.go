package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/chordkv/chord/internal/base/network"
)

// A peer with Config.WorkOffline serves the clients on its machine even if that machine has no network. It therefore also
// listens on the loopback address. If it starts without the address at which its peers would reach it, it is disconnected:
// it listens only on addresses that the machine has, and makes no attempt to join, so the ring learns no useless address.
// It restarts within the program when the address is there, like a peer that has moved; see roaming.go.

var errNoNetwork = errors.New("this machine has no network address")

// FormerAddr returns the address at which the server of a data directory has last entered its ring, or "" if there is none.
func FormerAddr(dir string) string { return readFormerAddr(dir) }

// whyDisconnected returns nil if the server can start as usual, or has no copy with which it could work offline. last is the
// address that it had before.
func (c Config) whyDisconnected(ctx context.Context, machine machineAddrs, last netip.Addr) error {
	if !c.WorkOffline || readFormerAddr(c.Data) == "" {
		return nil
	}
	lacks := func(a address) bool { return !canBind(ctx, machine, a.addr) }
	switch {
	case c.roams() || c.choosesAdvertise():
		if !currentAddress(machine, last, c.Join).IsValid() {
			return errNoNetwork
		}
	case !canBind(ctx, machine, c.Listen):
		return fmt.Errorf("%s, which --listen names, is not an address of this machine at the moment", c.Listen)
	case slices.ContainsFunc(c.otherListeners(), lacks) && !defaultAddress(machine).IsValid():
		return errNoNetwork
	}
	return nil
}

// canBind reports false if addr names a host that this machine is not at the moment.
func canBind(ctx context.Context, machine machineAddrs, addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || isUnspecified(host) || IsLoopback(host) {
		return true
	}
	if ip := ipOf(addr); ip.IsValid() {
		return machine.has(ip)
	}
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout)
	defer cancel()
	ips, _ := network.Lookup(ctx, host) // a name that does not resolve cannot be bound either
	return slices.ContainsFunc(ips, func(found net.IPAddr) bool {
		ip, _ := netip.AddrFromSlice(found.IP)
		return machine.has(ip.Unmap())
	})
}

// disconnected returns the settings of a disconnected server. It keeps its former name, which is in its replica sets.
func (c Config) disconnected(ctx context.Context, machine machineAddrs) Config {
	if c.choosesAdvertise() {
		c.Advertise = readFormerAddr(c.Data)
	}
	c.Advertise, c.Gossip = cmp.Or(c.Advertise, c.Listen), Off
	if !canBind(ctx, machine, c.Admin) {
		c.Admin = Off
	}
	for _, a := range c.doors() {
		if !canBind(ctx, machine, a.addr) {
			*c.door(a.setting) = Off
		}
	}
	return c
}

// disconnection describes a start without a network.
type disconnection struct {
	why   error
	given Config     // before Config.disconnected
	last  netip.Addr // see whyDisconnected
}

// awaitNetwork blocks a disconnected server. It returns a *movedError when the server can start as usual.
func (m *member) awaitNetwork(ctx context.Context) error {
	d := m.options.disconnection
	if d == nil {
		return nil
	}
	m.outside(d.why)
	m.log.Warn().Msgf("not joining the ring yet, because %v; this peer will work offline until that changes", d.why)
	// Bound: the loop ends with ctx.
	for {
		if err := m.live.Sleep(ctx, addressInterval); err != nil {
			return err
		}
		if why := d.given.whyDisconnected(ctx, m.options.machine, d.last); why == nil {
			return &movedError{to: d.last, reconnected: true}
		}
	}
}

// listenAddr returns the address of the server's main listener.
func (p *process) listenAddr() string {
	host, port, _ := net.SplitHostPort(p.cfg.Listen)
	if p.options.disconnection != nil && !isUnspecified(host) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return p.cfg.Listen
}

// serveLoopback lets the clients on this machine reach the peer after the machine has lost its address. The port may
// belong to another server on the machine, which must not keep this one from starting.
func (p *process) serveLoopback() {
	host, port, _ := net.SplitHostPort(p.listener.Addr().String())
	if !p.cfg.WorkOffline || isUnspecified(host) || IsLoopback(host) {
		return
	}
	l, err := network.Listen("tcp", net.JoinHostPort("127.0.0.1", port))
	if err != nil {
		p.log.Warn().Err(err).Msgf("cannot also listen on the loopback address, so chord can reach this peer only while the machine has the address %s", host)
		return
	}
	p.serve(func() error {
		defer l.Close() // in case the server has stopped already
		return p.server.Serve(l)
	})
}
