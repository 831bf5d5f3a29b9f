package rpc_test

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// placed is a process of a ring with a placement.
type placed struct {
	stub
	rule ring.Placement
}

func (p *placed) Placement() ring.Placement { return p.rule }

// What programs of commit 133ab21 send, and what they take for an answer, must never change: they say that they speak
// protocol 1, and refuse whoever says anything else.
func TestProtocols(t *testing.T) {
	const newest = 3
	self := &chordv1.Process{Id: make([]byte, 16), Vnodes: 1, Addr: "127.0.0.1:1"}
	for _, test := range []struct {
		name      string
		rule      ring.Placement
		hello     *chordv1.HelloRequest
		protocol  uint32 // of the answer
		placement uint32
	}{
		{"an old client of a ring by SHA-256", ring.BySHA256, &chordv1.HelloRequest{Protocol: 1}, 1, 0},
		{"a process of a ring by SHA-256", ring.BySHA256, &chordv1.HelloRequest{Protocol: 1, Self: self, Newest: newest}, 3, 0},
		{"an old client of a ring by slot", ring.BySlot, &chordv1.HelloRequest{Protocol: 1}, 1, 0},
		{"an old client that knows slots", ring.BySlot, &chordv1.HelloRequest{Protocol: 1, Newest: 2}, 2, 1},
		{"a new client of a ring by slot", ring.BySlot, &chordv1.HelloRequest{Protocol: 1, Newest: newest}, 3, 1},
		{"a process of a ring by slot", ring.BySlot, &chordv1.HelloRequest{Protocol: 1, Self: self, Newest: newest}, 3, 1},
		{"a new client of one without a ring", ring.Unplaced, &chordv1.HelloRequest{Protocol: 1, Newest: newest}, 3, 2},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			s := serve(t, &placed{rule: test.rule}, rpc.ServerOptions{})
			calls := chordv1.NewRingServiceClient(dial(t, s.addr))
			m, err := calls.Hello(t.Context(), test.hello)
			if err != nil || m.GetProtocol() != test.protocol || m.GetPlacement() != test.placement {
				t.Errorf("got protocol %d, placement %d, %v, want %d and %d", m.GetProtocol(), m.GetPlacement(), err, test.protocol, test.placement)
			}
			id := make([]byte, 20)
			_, err = calls.Route(t.Context(), &chordv1.RouteRequest{Node: id, Id: id, Newest: test.hello.GetNewest()})
			if refused := test.rule == ring.BySlot && test.hello.GetNewest() == 0; refused != (err != nil) || refused && !strings.Contains(err.Error(), "can read and write") {
				t.Errorf("looking for the way: %v", err)
			}
		})
	}
}

// A process of a version without titles is told in words that it cannot be in one ring with this one, whoever calls;
// and so is its operator, whose ring goes on as it is.
func TestOlderProcesses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		self := &chordv1.Process{Id: make([]byte, 16), Vnodes: 1, Addr: "127.0.0.1:1"}
		s := serve(t, &stub{}, rpc.ServerOptions{})
		for newest := range uint32(3) {
			_, err := chordv1.NewRingServiceClient(dial(t, s.addr)).Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1, Self: self, Newest: newest})
			if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "stop all servers of the ring") {
				t.Errorf("a process that knows up to version %d calls: %v", newest, err)
			}
		}
		old := newFakeRing(t, 1)
		old.set(func() { old.protocol = 1 })
		_, err := newPeers(t).Hello(t.Context(), old.members[0].self.Addr)
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "stop all servers of the ring") {
			t.Errorf("such a process is called: %v", err)
		}
		err = old.client(nil).Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, nil)
		if !errors.Is(err, node.ErrInvalid) || !strings.Contains(err.Error(), "older version") {
			t.Errorf("such a ring is scanned: %v", err)
		}
	})
}

// A client knows where keys lie in the ring that it has entered, but not before that is one.
func TestClientPlaces(t *testing.T) {
	bubble(t, func(t *testing.T) {
		key := []byte("{user:1}:name")
		for _, rule := range []ring.Placement{ring.BySHA256, ring.BySlot, ring.Unplaced} {
			s := serve(t, &placed{rule: rule}, rpc.ServerOptions{})
			c, err := rpc.NewClient(rpc.DefaultClientConfig(s.addr))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			got, err := c.Place(t.Context(), key)
			if rule == ring.Unplaced {
				if err == nil {
					t.Errorf("without a ring: got %v", got)
				}
				continue
			}
			if err != nil || got != rule.Of(key) {
				t.Errorf("%v: got %v, %v, want %v", rule, got, err, rule.Of(key))
			}
			peers := newPeers(t)
			if h, err := peers.Hello(t.Context(), s.addr); err != nil || h.Placement != rule {
				t.Errorf("a process hears of placement %v, %v, want %v", h.Placement, err, rule)
			}
		}
	})
}

// A process that waits to start a ring may find one whose keys lie elsewhere. A client that asks it too early must not
// look there for ever.
func TestClientOfOneThatWaits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, &placed{rule: ring.BySlot}, rpc.ServerOptions{})
		s.local.Announce(node.NewAssembly(node.Candidate{}, 3))
		c, err := rpc.NewClient(rpc.DefaultClientConfig(s.addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		key := []byte("key")
		if got, err := c.Place(t.Context(), key); !errors.Is(err, node.ErrNotReady) {
			t.Errorf("got %v, %v, want node.ErrNotReady", got, err)
		}
		s.SetProcess(&placed{rule: ring.BySHA256})
		s.local.SetCluster(rpc.ClusterID{1})
		if got, err := c.Place(t.Context(), key); err != nil || got != ring.Hash(key) {
			t.Errorf("got %v, %v, want the place in the ring that was found", got, err)
		}
	})
}
