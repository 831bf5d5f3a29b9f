package host

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/network"
)

// A peer whose address the user has not fixed follows its machine to a new address. It does so by restarting within the
// program, because its listeners, its certificate and all its virtual nodes contain the address.

const (
	// addressInterval is the time between two checks of the machine's addresses.
	addressInterval = 2 * time.Second
	// confirmedInterval replaces it after a peer has confirmed an address that the routes do not suggest.
	confirmedInterval = 30 * time.Second
)

// movedError ends a server that must restart at another address.
type movedError struct {
	to          netip.Addr
	reconnected bool // the server was disconnected, and to is only its first choice
}

func (e *movedError) Error() string {
	if e.reconnected {
		return "this machine is connected again"
	}
	return "this machine's address is now " + e.to.String()
}

// choosesAdvertise reports whether the server listens on all addresses, and chooses the one that it advertises.
func (c Config) choosesAdvertise() bool {
	host, port, err := SplitAddr(c.Listen)
	return c.PeerToPeer && c.Advertise == "" && err == nil && isUnspecified(host) && port != 0
}

// roams reports whether the server follows its machine's address. An in-memory server would lose its data by doing so,
// and a listener that the user has bound to the old address could not be opened again.
func (c Config) roams() bool {
	if !c.PeerToPeer || c.Store == StoreMemory {
		return false
	}
	pinned := slices.ContainsFunc(c.otherListeners(), func(a address) bool { return ipOf(a.addr).IsGlobalUnicast() })
	return !pinned && (c.choosesAdvertise() || c.ChosenListen && ipOf(c.Listen).IsGlobalUnicast())
}

// otherListeners returns the settings besides Listen that can name an address to bind.
func (c Config) otherListeners() []address {
	return append(c.doors(), address{"admin", c.Admin}, address{"gossip", c.Gossip})
}

// at returns the settings with ip in the address that the server chooses.
func (c Config) at(ip netip.Addr) Config {
	_, port, _ := net.SplitHostPort(c.Listen)
	if addr := net.JoinHostPort(ip.String(), port); c.choosesAdvertise() {
		c.Advertise = addr
	} else {
		c.Listen = addr
	}
	return c
}

// currentAddress returns the address at which a server starts, which is last if the machine still has it. It returns the
// zero Addr if the machine has no address.
func currentAddress(machine machineAddrs, last netip.Addr, seeds []string) netip.Addr {
	if last.IsGlobalUnicast() && machine.has(last) {
		return last
	}
	return cmp.Or(routedAddress(machine, last, seeds), defaultAddress(machine))
}

// awaitAddress waits until there is a currentAddress. It returns the zero Addr if ctx ends first.
func awaitAddress(ctx context.Context, o Options, last netip.Addr, seeds []string) netip.Addr {
	// Bound: the loop ends with ctx.
	for attempt := 0; ; attempt++ {
		if ip := currentAddress(o.machine, last, seeds); ip.IsValid() {
			return ip
		}
		if attempt == 0 {
			o.Log.Warn().Msg("waiting for this machine to get a network address; --listen HOST:PORT sets a fixed one")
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
func routedAddress(machine machineAddrs, current netip.Addr, peers []string) (best netip.Addr) {
	votes := make(map[netip.Addr]int)
	for _, peer := range peers {
		to := ipOf(peer)
		if ips, _ := network.LastKnown(network.NameOf(peer)); len(ips) > 0 {
			to, _ = netip.AddrFromSlice(ips[0].IP)
		}
		if !to.IsGlobalUnicast() {
			continue
		}
		from := machine.source(to.Unmap())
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

// watchAddress ends the server with a movedError when the machine has lost the address current. It also does so if the
// routes suggest another address and no peer can connect to the current one, as after a VPN has come back.
func (m *member) watchAddress(ctx context.Context, current netip.Addr) {
	machine := m.options.machine
	// Bound: the loop ends with ctx.
	for pause := addressInterval; ; {
		if err := m.live.Sleep(ctx, pause); err != nil {
			return
		}
		pause = addressInterval
		next := routedAddress(machine, current, slices.Concat(m.data.peers(), m.cfg.Join))
		switch {
		case next == current:
			continue
		case !machine.has(current):
			next = cmp.Or(next, defaultAddress(machine))
		case len(m.data.peers())+len(m.cfg.Join) == 0 && m.cfg.Advertise != "" && m.cfg.Advertise != m.cfg.Listen:
			next = defaultAddress(machine) // A founder may have moved to a virtual interface while its network was down.
		case next.IsValid():
			reached, failure := m.askCallBacks(ctx, m.seeds.candidates(ctx))
			if reached || failure == nil { // silence says nothing about the address
				pause = confirmedInterval
				continue
			}
		}
		if next.IsValid() && next != current && ctx.Err() == nil {
			m.fail(&movedError{to: next})
			return
		}
	}
}
