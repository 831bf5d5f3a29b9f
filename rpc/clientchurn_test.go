package rpc_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// vanish stops the server, and makes its address drop all packets.
func (p *fakeProcess) vanish() {
	p.stop()
	lis := listen(p.ring.t, p.self.Addr)
	p.ring.t.Cleanup(func() { _ = lis.Close() })
}

// After all configured servers have gone silent, no call fails, and only the first ones are slow.
func TestClientStopsPreferringDeadServers(t *testing.T) {
	for _, call := range []string{"lookup", "get"} {
		runBubble(t, call, func(t *testing.T) {
			r := newFakeRing(t, 8)
			all := r.all()
			dialed := []*fakeProcess{all[0], all[2], all[4], all[6]}
			c := r.client(nil, dialed...)
			if _, err := c.Hello(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
			for _, p := range dialed {
				p.vanish()
			}
			r.heal()
			for i := range 60 {
				began := time.Now()
				var err error
				if call == "lookup" {
					_, err = c.Lookup(t.Context(), evenID(i, 60), nil)
				} else {
					_, err = c.Get(t.Context(), fakeKey(i), node.LevelQuorum)
				}
				if took := time.Since(began); err != nil || i > 3 && took > 100*time.Millisecond {
					t.Fatalf("call %d took %v: %v", i, took, err)
				}
				time.Sleep(time.Second)
			}
		})
	}
}

// An idle client follows a ring whose servers are all replaced several times, and forgets those that have left.
func TestIdleClientOutlivesItsServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const servers = 4
		r := newFakeRing(t, servers)
		c := r.client(nil)
		if _, err := c.Hello(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		for i := range 5 * servers {
			old := r.all()[i%servers]
			old.stop()
			r.start(old.self.ID)
			r.heal()
			time.Sleep(15 * time.Second)
		}
		time.Sleep(3 * time.Minute)
		if _, err := c.Get(t.Context(), key(1), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
		for _, p := range r.all() {
			p.stop()
		}
		_, err := c.Lookup(t.Context(), ring.ID{1}, nil) // it tries every known server
		var failed *rpc.OpError
		if !errors.As(err, &failed) || len(failed.Attempted) != servers+1 {
			t.Errorf("got %v, want attempts at the configured server and the last %d", err, servers)
		}
	})
}

// serveRing starts a server of the given ring, which owns all keys and counts its operations. Ring 0 is no ring.
func serveRing(t *testing.T, addr string, cluster byte, ops *atomic.Int32) *served {
	lis := listen(t, addr)
	local := newLocal(1, lis.Addr().String())
	local.SetCluster(rpc.ClusterID{cluster})
	proc := counting(ops, ring.Ref{ID: local.Identity.Node(0), Addr: local.Addr})
	proc.alone(local.Addr)
	return serveAs(t, lis, local, proc, rpc.ServerOptions{})
}

// Another ring takes over the configured addresses one by one. It gets no write until it has all of them, not even
// while the client's own ring is down.
func TestClientIgnoresAnotherRingAtItsAddresses(t *testing.T) {
	for _, first := range []string{"put", "lookup", "ring"} {
		runBubble(t, first, func(t *testing.T) {
			var ours, theirs atomic.Int32
			var servers []*served
			cfg := rpc.DefaultClientConfig()
			for i := range 3 {
				servers = append(servers, serveRing(t, fmt.Sprintf("127.0.0.%d:7400", i+1), 1, &ours))
				cfg.Servers = append(cfg.Servers, servers[i].addr)
			}
			c, err := rpc.NewClient(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			put := func() error { return second(c.Put(t.Context(), key(1), nil, node.LevelQuorum)) }
			if err := put(); err != nil {
				t.Fatal(err)
			}
			for i, s := range servers {
				s.Stop()
				for range 5 {
					if err := put(); (err == nil) != (i < 2) || theirs.Load() > 0 {
						t.Fatalf("%d servers stopped: the other ring got %d writes; error: %v", i+1, theirs.Load(), err)
					}
					time.Sleep(time.Second)
				}
				serveRing(t, s.addr, 2, &theirs)
			}
			switch first {
			case "lookup":
				_, err = c.Lookup(t.Context(), ring.ID{1}, nil)
			case "ring":
				_, err = c.Ring(t.Context(), nil)
			}
			if err = errors.Join(err, put()); err != nil || theirs.Load() != 1 {
				t.Errorf("the replacement got %d writes, want 1; error: %v", theirs.Load(), err)
			}
		})
	}
}

// A stream that was opened to a server without a ring does not survive that server's joining another ring.
func TestStreamDoesNotLeadIntoAnotherRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var ops atomic.Int32
		s := serveRing(t, "127.0.0.1:0", 0, &ops)
		caller := newLocal(2, "127.0.0.1:1")
		caller.SetCluster(rpc.ClusterID{1})
		peers := rpc.NewPeers(caller)
		defer peers.Close()
		put := func() error {
			return second(peers.Do(t.Context(), ring.Ref{ID: ring.ID{1}, Addr: s.addr}, node.Op{Kind: node.OpPut, Key: key(1)}))
		}
		if err := put(); err != nil {
			t.Fatal(err)
		}
		s.local.SetCluster(rpc.ClusterID{2})
		if err := put(); !errors.Is(err, rpc.ErrWrongCluster) || ops.Load() != 1 {
			t.Errorf("got %v and %d writes, want a refusal of the second write", err, ops.Load())
		}
	})
}

// An encrypted ring at an address of a plaintext ring makes no operation fail.
func TestClientSkipsAnEncryptedRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var ops atomic.Int32
		encrypted := serveSecure(t, &stub{})
		s := serve(t, counting(&ops, ring.Ref{ID: ring.ID{1}, Addr: encrypted.addr}), rpc.ServerOptions{})
		c := newClient(t, s.addr, nil)
		for range 3 {
			if _, err := c.Put(t.Context(), key(1), nil, node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
		}
	})
}
