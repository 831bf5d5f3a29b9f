package host

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// laptop is a machine whose addresses a test changes, with the server that runs on it.
type laptop struct {
	t    *testing.T
	cfg  Config
	stop func()

	asPeer func(Config, *node.PeerSettings) Config // see Options

	mu    sync.Mutex
	addrs []string // the first one has the route to all peers
	ready []string // the address of each start that has joined the ring
	lines strings.Builder

	offline *rpc.Here // of the latest start that has worked offline
	clock   *sleeper  // of the latest start
	kill    func()    // likewise
}

func (l *laptop) Has(ip netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Contains(l.addrs, ip.String())
}

// First returns the last address, because the order of interfaces says nothing about routes.
func (l *laptop) First() netip.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.addrs) == 0 {
		return netip.Addr{}
	}
	return netip.MustParseAddr(l.addrs[len(l.addrs)-1])
}

func (l *laptop) Source(netip.Addr) netip.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.addrs) == 0 {
		return netip.Addr{}
	}
	return netip.MustParseAddr(l.addrs[0])
}

func (l *laptop) connect(addrs ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs = addrs
}

func (l *laptop) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.Write(b)
}

func (l *laptop) log() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines.String()
}

// newLaptop prepares a peer that has chosen its address.
func newLaptop(t *testing.T, ip string, join ...string) *laptop {
	cfg := PeerToPeerConfig()
	cfg.Listen, cfg.ChosenListen, cfg.Join = ip+":7400", true, join
	cfg.Data, cfg.Sync, cfg.Admin, cfg.Insecure, cfg.VNodes = t.TempDir(), "never", Off, true, 2
	return &laptop{t: t, cfg: cfg, addrs: []string{ip}}
}

func (l *laptop) start() *laptop {
	o := Options{Log: zerolog.New(l).Level(zerolog.InfoLevel), Machine: l, AsPeer: l.asPeer, TuneStore: smallStore, Ready: func(here *rpc.Here) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.ready = append(l.ready, hostOf(here.Addr))
	}}
	l.follow(&o)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- Run(ctx, context.Background(), l.cfg, o) }()
	l.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			l.t.Error(err)
		}
	})
	l.t.Cleanup(l.stop)
	return l
}

// follow makes a start report its offline work, its clock and how to kill it.
func (l *laptop) follow(o *Options) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.offline = nil
	o.Offline = func(here *rpc.Here) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.offline = here
	}
	o.Running = func(kill func(), _ *store.Pebble) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.kill = kill
	}
	o.clock = func(live *node.Live) node.Steadier {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.clock = &sleeper{Live: live}
		return l.clock
	}
}

// awaitStarts waits until the server has joined its ring at exactly these addresses, in this order.
func (l *laptop) awaitStarts(want ...string) {
	l.t.Helper()
	eventually(l.t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !slices.Equal(l.ready, want) {
			return fmt.Errorf("joined at %v, want %v\n%s", l.ready, want, &l.lines)
		}
		return nil
	})
}

// twoPeers starts a ring at 10.0.0.1 and 10.0.0.2 that holds the key k.
func twoPeers(t *testing.T) (first, second *laptop) {
	first = newLaptop(t, "10.0.0.1").start()
	put(t, first.cfg.Listen, "k", "v")
	second = newLaptop(t, "10.0.0.2", first.cfg.Listen).start()
	second.awaitStarts("10.0.0.2")
	time.Sleep(10 * time.Second) // until it is a replica
	return first, second
}

// dropConnections makes new connections to addr time out, until allow is called.
func dropConnections(t *testing.T, addr string) (allow func()) {
	stack := network.Current()
	dial := stack.Dial
	stack.Dial = func(ctx context.Context, kind, to string) (net.Conn, error) {
		if to == addr {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(ctx, kind, to)
	}
	allow = sync.OnceFunc(network.Replace(stack))
	t.Cleanup(allow)
	return allow
}

func TestPeerFollowsItsAddress(t *testing.T) {
	memnet.Run(t, "while it runs", func(t *testing.T) {
		_, l := twoPeers(t)
		l.connect()
		time.Sleep(5 * time.Second)
		l.connect("10.0.0.44")
		l.awaitStarts("10.0.0.2", "10.0.0.44")
		put(t, "10.0.0.44:7400", "other", "v") // which needs both servers
		wantValue(t, "10.0.0.44:7400", "k", "v")
	})
	memnet.Run(t, "started offline", func(t *testing.T) {
		_, l := twoPeers(t)
		l.stop()
		l.connect()
		l.start()
		time.Sleep(5 * time.Second)
		l.connect("10.0.0.44")
		l.awaitStarts("10.0.0.2", "10.0.0.44")
	})
	memnet.Run(t, "a new route counts only if the old address fails", func(t *testing.T) {
		_, l := twoPeers(t)
		l.connect("10.8.0.2", "10.0.0.2")
		time.Sleep(10 * time.Second)
		l.awaitStarts("10.0.0.2")
		dropConnections(t, l.cfg.Listen)
		l.awaitStarts("10.0.0.2", "10.8.0.2")
	})
	memnet.Run(t, "listening on all addresses", func(t *testing.T) {
		const bridgeAddr = "192.168.122.1"
		l := newLaptop(t, "10.0.0.1")
		l.cfg.Listen, l.cfg.ChosenListen = ":7400", false
		l.connect("10.0.0.1", bridgeAddr)
		l.start().awaitStarts("10.0.0.1")
		time.Sleep(4 * time.Second) // two checks of the machine's addresses
		l.connect("10.0.0.44", bridgeAddr)
		l.awaitStarts("10.0.0.1", "10.0.0.44")
	})
}

func TestFixedAddressesStay(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"explicit":   func(c *Config) { c.ChosenListen = false },
		"advertised": func(c *Config) { c.Listen, c.Advertise = ":7400", "10.0.0.1:7400" },
		"loopback":   func(c *Config) { c.Listen = "127.0.0.1:7400" },
		"not a peer": func(c *Config) { c.PeerToPeer = false },
		"in memory":  func(c *Config) { c.Store = StoreMemory },
		"Redis port": func(c *Config) { c.Resp = "10.0.0.1:6379" },
	} {
		cfg := newLaptop(t, "10.0.0.1").cfg
		change(&cfg)
		if cfg.addresses().Roams() {
			t.Errorf("%s: the server follows its machine's address", name)
		}
	}
}

func TestLastPeerRestarts(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first, last := twoPeers(t)
		first.stop()
		time.Sleep(time.Second)
		last.stop()
		last.start().awaitStarts("10.0.0.2", "10.0.0.2")
		wantValue(t, last.cfg.Listen, "k", "v")
	})
}

func TestUndialablePeerIsTold(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first, second := twoPeers(t)
		behindFirewall := network.Current().Dial
		allow := dropConnections(t, "10.0.0.9:7400")
		walled := newLaptop(t, "10.0.0.9", first.cfg.Listen).start()
		time.Sleep(8 * time.Second)
		for _, want := range []string{"10.0.0.1:7400 cannot connect back to 10.0.0.9:7400", "come from", "firewall", "--advertise", "as a client"} {
			if !strings.Contains(walled.log(), want) {
				t.Errorf("the log lacks %q:\n%s", want, walled.log())
			}
		}
		// The firewall stays closed until the server has responded, because the finding ends as soon as it joins.
		conn, err := rpc.NewConn(walled.cfg.Listen, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return behindFirewall(ctx, "tcp", addr)
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		seen, err := chordv1.NewObserveServiceClient(conn).Observe(t.Context(), &chordv1.ObserveRequest{})
		if !slices.ContainsFunc(seen.GetTroubles(), func(t *chordv1.Trouble) bool { return t.GetKind() == doctor.Undialable }) {
			t.Errorf("chord doctor does not learn the cause: %v, %v", seen.GetTroubles(), err)
		}
		allow()
		walled.awaitStarts("10.0.0.9")

		// A server that waits for another reason is not told so.
		waiting := newLaptop(t, "10.0.0.10", "10.0.0.11:7400").start()
		newLaptop(t, "10.0.0.11", "10.0.0.12:7400").start()
		time.Sleep(8 * time.Second)
		if log := first.log() + second.log() + waiting.log(); strings.Contains(log, "connect back") {
			t.Errorf("a reachable server blames its firewall:\n%s", log)
		}
	})
}
