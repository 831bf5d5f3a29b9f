package host

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// seeded is a server that Run serves, and whose provisional ID the test has set. Its choice is therefore reproducible.
type seeded struct {
	addr    string
	ready   chan struct{}
	waiting chan struct{} // closed when the server has failed to find its ring
	done    chan struct{}
	err     error
	end     func()
}

func listenAnywhere(t *testing.T) net.Listener {
	t.Helper()
	l, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func runSeeded(t *testing.T, cfg Config, seed uint64, l net.Listener) *seeded {
	s := &seeded{addr: l.Addr().String(), ready: make(chan struct{}), waiting: make(chan struct{}), done: make(chan struct{})}
	waiting := sync.OnceFunc(func() { close(s.waiting) })
	o := Options{Listener: l, walkTime: 5 * testTimeout, Ready: func(*rpc.Here) { close(s.ready) }, Outside: func(error) { waiting() }}
	o.TuneStore = smallStore
	binary.BigEndian.PutUint64(o.id[:], seed)
	stop, cancel := context.WithCancel(context.Background())
	go func() {
		defer close(s.done)
		s.err = Run(stop, stop, cfg, o) // without a graceful shutdown
	}()
	s.end = func() {
		cancel()
		<-s.done
	}
	t.Cleanup(s.end)
	return s
}

func (s *seeded) await(t *testing.T, event chan struct{}) {
	t.Helper()
	select {
	case <-event:
	case <-s.done:
		t.Fatalf("%s has stopped: %v", s.addr, s.err)
	case <-time.After(2 * testTimeout):
		t.Fatalf("%s is still starting", s.addr)
	}
}

func identityAt(t *testing.T, addr string) (id node.Identity) {
	t.Helper()
	eventually(t, func() error {
		h, err := client(t, addr).Hello(t.Context())
		id = h.Process
		return err
	})
	return id
}

// convergedViews waits until the ring has n servers and all successor lists are correct.
func convergedViews(t *testing.T, addr string, n int) (views []ring.View) {
	t.Helper()
	c := client(t, addr)
	eventually(t, func() error {
		members, err := c.Ring(t.Context(), nil)
		if err != nil || len(members) != 8*n {
			return errors.Join(err, fmt.Errorf("the ring has %d virtual nodes, want %d", len(members), 8*n))
		}
		views = views[:0]
		for i, m := range members {
			succs := m.View.Succs
			if len(succs) != min(16, len(members)-1) || m.View.Pred != members[(i+len(members)-1)%len(members)].Node {
				return fmt.Errorf("%v has the neighbors %+v", m.Node, m.View)
			}
			for k := range succs {
				if succs[k] != members[(i+1+k)%len(members)].Node {
					return fmt.Errorf("%v has the successors %v", m.Node, succs)
				}
			}
			views = append(views, m.View)
		}
		return nil
	})
	return views
}

// wantEven places keys by slot, and counts them by the owners and replica sets that the running servers report.
func wantEven(t *testing.T, addr string, n int) {
	t.Helper()
	const keys = 20_000
	views := convergedViews(t, addr, n)
	owned, stored := map[string]float64{}, map[string]float64{}
	for i := range keys {
		place := ring.BySlot.Of(fmt.Appendf(nil, "user:%d", i))
		for _, v := range views {
			if v.Arc().Contains(place) {
				owned[v.Self.Addr] += float64(n) / keys
				for _, r := range v.Group(3) {
					stored[r.Addr] += float64(n) / keys / 3
				}
				break
			}
		}
	}
	var busiest, fullest float64
	for server := range stored {
		busiest, fullest = max(busiest, owned[server]), max(fullest, stored[server])
	}
	t.Logf("%d servers: one owns %.2f and one stores %.2f times the mean", n, busiest, fullest)
	if len(stored) != n || busiest > 1.3 || fullest > 1.2 {
		t.Errorf("want at most 1.3 and 1.2 times the mean on %d servers; owned: %v, stored: %v", n, owned, stored)
	}
}

func evenConfig(i, zones int) Config {
	cfg := inMemory()
	cfg.VNodes, cfg.Gossip = 8, Off
	if zones > 0 {
		cfg.Zone = fmt.Sprint("zone-", i%zones)
	}
	return cfg
}

func TestFoundedRingIsEven(t *testing.T) {
	type shape struct{ servers, zones int }
	for _, c := range testtier.Pick([]shape{{3, 0}}, []shape{{3, 0}, {3, 3}, {5, 0}, {5, 5}, {10, 0}, {10, 2}, {10, 5}}) {
		memnet.Run(t, fmt.Sprintf("%d servers in %d zones", c.servers, c.zones), func(t *testing.T) {
			var servers []*seeded
			for i := range c.servers {
				cfg := evenConfig(i, c.zones)
				if cfg.Bootstrap = c.servers; i > 0 {
					cfg.Join = []string{servers[0].addr}
				}
				servers = append(servers, runSeeded(t, cfg, uint64(1+i), listenAnywhere(t)))
			}
			for _, s := range servers {
				s.await(t, s.ready)
			}
			wantEven(t, servers[0].addr, c.servers)
		})
	}
}

func TestGrownRingIsEven(t *testing.T) {
	for _, zones := range testtier.Pick([]int{0}, []int{0, 2, 5}) {
		memnet.Run(t, fmt.Sprintf("%d zones", zones), func(t *testing.T) {
			var join []string
			for n := 1; n <= testtier.Pick(3, 10); n++ {
				cfg := evenConfig(n, zones)
				cfg.Join = join
				s := runSeeded(t, cfg, uint64(n), listenAnywhere(t))
				s.await(t, s.ready)
				if join = []string{s.addr}; n == 10 || (n == 3 || n == 5) && zones != 2 {
					wantEven(t, s.addr, n)
				} else {
					convergedViews(t, s.addr, n)
				}
			}
		})
	}
}

// Servers that join together spread the keys as evenly as servers that join one by one, even through different seeds.
func TestRingGrownAtOnceIsEven(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		founders := startLab(t, 2, func(c *Config) { *c = evenConfig(0, 0) }).Ring
		var joiners []*seeded
		for i := range 4 {
			cfg := evenConfig(i, 0)
			cfg.Join = []string{founders[i%2].Addr()}
			joiners = append(joiners, runSeeded(t, cfg, uint64(1+i), listenAnywhere(t)))
		}
		for _, s := range joiners {
			s.await(t, s.ready)
		}
		wantEven(t, founders[0].Addr(), 6)
	})
}

// A joiner that fails or hangs before it has chosen its ID delays the next one only for a limited time.
func TestJoinerSkipsAnEarlierJoiner(t *testing.T) {
	for fault, limit := range map[string]time.Duration{"crash": 3 * time.Second, "hang": 16 * time.Second} {
		memnet.Run(t, fault, func(t *testing.T) {
			cfg := inMemory()
			cfg.Join = []string{startLab(t, 1).Ring[0].Addr()}
			start := func() *process {
				p, err := startProcess(t.Context(), cfg, Options{id: firstID(cfg)}, false)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = p.release() })
				return p
			}
			earlier := start()
			if _, err := earlier.member.Hello(t.Context(), cfg.Join[0]); err != nil {
				t.Fatal(err)
			}
			if fault == "crash" {
				earlier.server.Stop()
			}
			began := time.Now()
			var chosen *node.ChosenError
			if err := start().enter(t.Context()); !errors.As(err, &chosen) {
				t.Fatalf("got %v, want a chosen ID", err)
			}
			if took := time.Since(began); took > limit || (chosen.Err != nil) != (fault == "hang") {
				t.Errorf("chose after %v with the error %v; want at most %v, and an error only after a hang", took, chosen.Err, limit)
			}
		})
	}
}

// The IDs are not reproducible here, so the test only checks that they were chosen.
func TestLabChoosesIDs(t *testing.T) { memnet.Bubble(t, testLabChoosesIDs) }

func testLabChoosesIDs(t *testing.T) {
	l := startLab(t, 2)
	whole(t, l, 2)
	id, addr, err := l.Start()
	if err != nil {
		t.Fatal(err)
	}
	whole(t, l, 3)
	if got := identityAt(t, addr).String(); got != id {
		t.Errorf("the added server has the ID %s, but Start returned %s", got, id)
	}
	for _, addr := range []string{l.Ring[0].Addr(), l.Ring[1].Addr(), addr} {
		if id := ring.ServerID(identityAt(t, addr).Process); id.Provisional() || [3]byte(id[10:]) != [3]byte{} {
			t.Errorf("%s has the ID %x, which is not a chosen candidate", addr, id)
		}
	}
}

// A server that stops before it has found its ring chooses at its next start. It then keeps that ID, even if it stops
// again before it has entered the ring.
func TestChosenIDIsFinal(t *testing.T) { memnet.Bubble(t, testChosenIDIsFinal) }

func testChosenIDIsFinal(t *testing.T) {
	other := listenAnywhere(t)
	cfg := onDisk(t)
	cfg.Bootstrap, cfg.Join = 2, []string{other.Addr().String()}
	s := runSeeded(t, cfg, 1, listenAnywhere(t))
	s.await(t, s.waiting)
	if id := identityAt(t, s.addr); !ring.ServerID(id.Process).Provisional() {
		t.Fatalf("the server has chosen the ID %v before it has found another founder", id)
	}
	s.end()

	// The other founder only announces itself, and never agrees to start the ring.
	peer, err := startProcess(t.Context(), inMemory(), Options{Listener: other}, false)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = peer.release() }()
	peer.core.SetPlacement(ring.BySlot)
	assembly := node.NewAssembly(node.Candidate{Process: peer.local.Identity, Addr: peer.local.Addr}, 2)
	peer.local.Announce(assembly)
	s = runSeeded(t, cfg, 2, listenAnywhere(t))
	var chosen node.Identity
	eventually(t, func() error {
		if chosen = identityAt(t, s.addr); ring.ServerID(chosen.Process).Provisional() {
			return errors.New("the ID is still provisional")
		}
		return nil
	})
	s.end()

	cfg.Bootstrap, cfg.Join = 0, nil
	s = runSeeded(t, cfg, 3, listenAnywhere(t))
	s.await(t, s.ready)
	if got := identityAt(t, s.addr); got.Process != chosen.Process || got.Incarnation != 3 {
		t.Errorf("got ID %v in start %d, want %v in start 3", got, got.Incarnation, chosen)
	}
}

// The servers of an encrypted ring accept each other only if their certificates name their final IDs.
func TestEncryptedFoundersChoose(t *testing.T) { memnet.Bubble(t, testEncryptedFoundersChoose) }

func testEncryptedFoundersChoose(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte(access.NewSecret().Hex()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	listeners := []net.Listener{listenAnywhere(t), listenAnywhere(t), listenAnywhere(t)}
	var servers []*seeded
	for i, l := range listeners {
		cfg := inMemory()
		cfg.SecretFile, cfg.Join = secret, []string{listeners[0].Addr().String()}
		if i < 2 {
			cfg.Bootstrap = 2
		} else {
			servers[0].await(t, servers[0].ready)
		}
		servers = append(servers, runSeeded(t, cfg, uint64(1+i), l))
	}
	for _, s := range servers {
		s.await(t, s.ready)
	}
}

func TestRelayKeepsThePort(t *testing.T) { memnet.Bubble(t, testRelayKeepsThePort) }

func testRelayKeepsThePort(t *testing.T) {
	first := newHandover(listenAnywhere(t))
	next := handOver(first)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the closed listener returned %v", err)
	}
	conn, err := network.Dial(t.Context(), "tcp", next.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	got, err := next.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer got.Close()
	if err := next.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := next.(*handover).Listener.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("the port is still open: %v", err)
	}
}
