package address_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/servers"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/internal/testutil/wait"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// The addresses of the tests. A private network A.B.N.0/24 lies behind the router 203.0.113.N.
const (
	firstIP  = "192.168.1.10"
	routerIP = "203.0.113.1" // of firstIP, to which it forwards the port
	laptopIP = "192.168.1.11"
	otherIP  = "192.168.1.12"
	friendIP = "192.168.2.10"
	publicIP = "198.51.100.1"
	vpnIP    = "10.8.0.2" // of firstIP, and reachable from nowhere

	// firstSocket is where memnet puts the first server, which listens on all addresses.
	firstSocket = "127.0.0.1:7400"
)

// internet is a ring whose connections pass through routers with NAT. Clients run on the first server's machine.
type internet struct {
	*servers.Ring
	t       *testing.T
	members []*servers.Server

	mu       sync.Mutex
	loopback bool      // routerIP also forwards the connections from its own network
	cut      [2]string // the first of these machines cannot connect to the second
}

func newInternet(t *testing.T, defaults host.Config) *internet {
	n := &internet{Ring: servers.NewRing(t, defaults), t: t}
	stack := network.Current()
	dial := stack.Dial
	stack.Dial = func(ctx context.Context, kind, addr string) (net.Conn, error) {
		from, _, _ := net.SplitHostPort(network.Caller(ctx))
		to, port, _ := net.SplitHostPort(addr)
		source, target, ok := n.route(from, to)
		if !ok {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(memnet.WithSource(ctx, netip.MustParseAddr(source)), kind, net.JoinHostPort(target, port))
	}
	t.Cleanup(network.Replace(stack))
	return n
}

func routerOf(ip string) string {
	if addr := netip.MustParseAddr(ip); addr.IsPrivate() {
		return fmt.Sprint("203.0.113.", addr.As4()[2])
	}
	return ip
}

// route returns the source address that the receiver sees, and the receiver's address in memnet.
func (n *internet) route(from, to string) (source, target string, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains([]string{"", "::", "127.0.0.1", routerIP, vpnIP}, from) {
		from = firstIP
	}
	source, target = routerOf(from), to
	switch {
	case to == "127.0.0.1" || to == vpnIP:
		source, target, ok = to, firstIP, from == firstIP
	case to == routerIP:
		target, ok = firstIP, source != routerIP || n.loopback
	case routerOf(to) != to:
		source, ok = from, source == routerOf(to)
	default:
		ok = true
	}
	ok = ok && n.cut != [2]string{from, target}
	if target == firstIP {
		target = "127.0.0.1"
	}
	return source, target, ok
}

func (n *internet) cutLink(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut = [2]string{from, to}
}

// found starts the first server with --listen :7400.
func (n *internet) found(change func(*servers.Server)) *servers.Server {
	first := n.Add(firstIP)
	first.Config.Listen, first.Config.ChosenListen = ":7400", false
	change(first)
	return n.start(first)
}

func forwarded(s *servers.Server) { s.Config.Advertise = routerIP + ":7400" }

func (n *internet) start(s *servers.Server) *servers.Server {
	n.t.Helper()
	n.members = append(n.members, s)
	s.Start().Here()
	return s
}

// join starts a server with the address by which its machine reaches the first one.
func (n *internet) join(ip string) *servers.Server {
	n.t.Helper()
	seed := routerIP
	if _, _, ok := n.route(ip, seed); !ok {
		seed = firstIP
	}
	return n.start(n.Add(ip, seed+":7400"))
}

// settle waits until exactly the given machines are guests, and each server can write to all replicas. It then checks
// that the roles stay.
func (n *internet) settle(guests ...string) {
	n.t.Helper()
	check := func() error {
		for _, s := range n.members {
			here, ip := s.Here(), s.Machine.IP.String()
			if network.IsGuest(here.Addr) != slices.Contains(guests, ip) {
				return fmt.Errorf("%s advertises %s, but the guests should be %v:\n%s", ip, here.Addr, guests, s.Log())
			}
			for key := range 8 {
				ctx, cancel := context.WithTimeout(n.t.Context(), 5*time.Second)
				r, err := here.Do(ctx, node.Op{Kind: node.OpPut, Key: fmt.Append(nil, key), Level: node.LevelAll})
				cancel()
				if err != nil || int(r.Acks) != len(n.members) {
					return fmt.Errorf("%s: %d of %d replicas acknowledge a write: %v\n%s", ip, r.Acks, len(n.members), err, s.Log())
				}
			}
		}
		return nil
	}
	wait.For(n.t, check)
	time.Sleep(testtier.Pick(5*time.Second, 20*time.Second))
	wait.For(n.t, check)
}

// wantListing lists the keys of settle on the first server's machine.
func (n *internet) wantListing() {
	n.t.Helper()
	keys := 0
	err := n.Client(firstSocket).Scan(n.t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, func(node.Record) error {
		keys++
		return nil
	})
	if err != nil || keys != 8 {
		n.t.Errorf("listed %d keys, want 8: %v", keys, err)
	}
}

func orders(ips ...string) (all [][]string) {
	if len(ips) == 1 {
		return [][]string{ips}
	}
	for i, ip := range ips {
		for _, rest := range orders(slices.Delete(slices.Clone(ips), i, i+1)...) {
			all = append(all, append([]string{ip}, rest...))
		}
	}
	return all
}

// After each join, a peer is a guest exactly if a member outside its network cannot connect to it, and another can relay.
func TestHomes(t *testing.T) {
	everyone := []string{laptopIP, friendIP, publicIP}
	onVPN := func(s *servers.Server) { s.Machine.VPN = netip.MustParseAddr(vpnIP) }
	for name, c := range map[string]struct {
		first    func(*servers.Server)
		loopback bool
		joiners  []string
		cut      [2]string
	}{
		"NAT loopback":      {forwarded, true, everyone, [2]string{friendIP, publicIP}},
		"no NAT loopback":   {forwarded, false, everyone, [2]string{friendIP, publicIP}},
		"private interface": {func(*servers.Server) {}, false, []string{friendIP, publicIP}, [2]string{friendIP, publicIP}},
		"VPN":               {onVPN, false, []string{laptopIP, otherIP}, [2]string{laptopIP, otherIP}},
	} {
		for _, order := range orders(c.joiners...) {
			for _, cut := range [][2]string{{}, c.cut} {
				memnet.Run(t, fmt.Sprintf("%s/%v/cut%v", name, order, cut), func(t *testing.T) {
					testtier.FullOnly(t)
					n := newInternet(t, host.PeerToPeerConfig())
					n.loopback, n.cut = c.loopback, cut
					n.found(c.first)
					for i, ip := range order {
						n.join(ip)
						guests := []string{friendIP}
						if slices.Contains(order[:i+1], friendIP) || slices.Contains(order[:i+1], publicIP) {
							guests = append(guests, laptopIP)
						}
						n.settle(guests...)
					}
					n.wantListing()
				})
			}
		}
	}
}

func TestHomeWithoutNATLoopback(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		n := newInternet(t, host.PeerToPeerConfig())
		first := n.found(forwarded)
		friend := n.join(friendIP)
		n.join(laptopIP)
		n.settle(friendIP, laptopIP)
		if log := first.Log() + friend.Log(); strings.Contains(log, laptopIP) {
			t.Errorf("the ring has learned a private address:\n%s", log)
		}
		n.wantListing()

		// Commands such as "chord backup --all" connect to each advertised address by themselves.
		conn, err := rpc.NewConn(first.Here().Addr, append(rpc.WithPass(n.Pass()), rpc.WithRelays(n.Pass(), firstSocket))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := chordv1.NewAdminServiceClient(conn).Status(t.Context(), new(chordv1.StatusRequest)); err != nil {
			t.Errorf("an operator cannot reach the first peer from its own machine: %v", err)
		}
	})
}

func TestFirstPeerLeavesItsVPNAddress(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		n := newInternet(t, host.PeerToPeerConfig())
		first := n.found(func(s *servers.Server) { s.Machine.VPN = netip.MustParseAddr(vpnIP) })
		n.join(laptopIP)
		onLAN := func() error {
			if addr := first.Here().Addr; addr != firstIP+":7400" {
				return fmt.Errorf("the first peer advertises %s:\n%s", addr, first.Log())
			}
			return nil
		}
		wait.For(t, onLAN)
		n.settle()

		first.Stop()
		first.Start()
		if err := onLAN(); err != nil {
			t.Errorf("after a restart, %v", err)
		}
		first.Stop()
		forgetAddress(t, first)
		first.Start()
		wait.For(t, onLAN)
	})
}

// forgetAddress imitates an earlier release, which has not saved the address at which a peer has joined.
func forgetAddress(t *testing.T, s *servers.Server) {
	t.Helper()
	if err := os.Remove(filepath.Join(s.Config.Data, "last-address")); err != nil {
		t.Fatal(err)
	}
}

func TestUpgradeWithCutLinkMakesNoGuest(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		n := newInternet(t, host.PeerToPeerConfig())
		n.found(func(*servers.Server) {})
		n.join(laptopIP)
		n.join(otherIP)
		n.settle()
		n.cutLink(laptopIP, otherIP)
		for _, s := range n.members {
			s.Stop()
			forgetAddress(t, s)
			s.Start()
			n.settle()
		}
	})
}

// Without --peer-to-peer, a seed may be a load balancer, and so never stands in for an advertised address.
func TestJoinerNamesBothAddresses(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		n := newInternet(t, host.DefaultConfig())
		n.found(func(s *servers.Server) { s.Config.Advertise = firstIP + ":7400" })
		joiner := n.Add(publicIP, routerIP+":7400").Start()
		want := "203.0.113.1:7400 responds, but advertises 192.168.1.10:7400, which this server cannot reach; restart that server with --advertise 203.0.113.1:7400"
		wait.For(t, func() error {
			if log := joiner.Log(); !strings.Contains(log, want) {
				return fmt.Errorf("the log lacks %q:\n%s", want, log)
			}
			return nil
		})
	})
}
