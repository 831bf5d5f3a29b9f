package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/dnstest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// serveNamed starts the servers a.test and b.test. DNS is stale: both names lead to a.test until correct is called.
func serveNamed(t *testing.T, a, b rpc.Processor) (dns *dnstest.Hosts, correct func()) {
	dns = new(dnstest.Hosts)
	dns.Install(t)
	serveAs(t, listen(t, "127.0.0.1:7400"), newLocal(1, "a.test:7400"), a, rpc.ServerOptions{})
	serveAs(t, listen(t, "127.0.0.2:7400"), newLocal(2, "b.test:7400"), b, rpc.ServerOptions{})
	dns.Set("a.test", "127.0.0.1")
	dns.Set("b.test", "127.0.0.1")
	return dns, func() { dns.Set("b.test", "127.0.0.2") }
}

// pairReplica is a replica of a set that consists of a.test and b.test.
type pairReplica struct{ *stub }

func (pairReplica) ListKept(_ context.Context, arc ring.Arc, _ node.Cursor, _ int) (node.Listing, error) {
	ballot := node.Ballot{Epoch: 1, Owner: ring.ID{1}}
	l := node.Listing{Owned: true, Deed: node.Promise{Arc: arc, Promised: ballot, Settled: ballot, Filled: ballot}}
	for _, host := range []string{"a.test", "b.test"} {
		l.Deed.Group = append(l.Deed.Group, node.Member{Process: ring.ID{host[0]}, Birth: 1, Addr: net.JoinHostPort(host, "7400")})
	}
	return l, nil
}

func TestScanCountsAServerOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		replica := pairReplica{new(stub)}
		replica.alone("a.test:7400")
		_, correct := serveNamed(t, replica, replica)
		c := newClient(t, "a.test:7400", nil)
		scan := func() error {
			return c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, func(node.Record) error { return nil })
		}
		if err := scan(); !errors.Is(err, node.ErrConsistency) {
			t.Errorf("with one server under two names: got %v, want no quorum", err)
		}
		correct()
		eventually(t, "a scan with correct DNS", func() bool { return scan() == nil })
	})
}

func TestPrefixWatchReachesTheNamedServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var streams [2]atomic.Int32
		listening := func(i int) *stub {
			return &stub{prefixes: func(ctx context.Context, _ []byte, tell func(node.Stored) error) error {
				streams[i].Add(1)
				err := tell(node.Stored{Listed: true, Around: []string{"a.test:7400", "b.test:7400"}})
				<-ctx.Done()
				return err
			}}
		}
		_, correct := serveNamed(t, listening(0), listening(1))
		time.AfterFunc(3*time.Second, correct)
		err := newClient(t, "a.test:7400", nil).WatchPrefix(within(t, 10*time.Second), nil, rpc.PrefixOptions{}, nil)
		if a, b := streams[0].Load(), streams[1].Load(); a != 1 || b != 1 {
			t.Errorf("the servers got %d and %d streams, want one each; error: %v", a, b, err)
		}
	})
}

// A link leaves the wrong server, but stays with the right one if a DNS cache repeats the stale answer.
func TestLinkChecksWhoAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		rejecting := func(err error) *stub {
			return &stub{serve: func(context.Context, node.Op) (node.Result, error) { return node.Result{}, err }}
		}
		dns, correct := serveNamed(t, rejecting(node.ErrNoNode), rejecting(&node.NotOwnerError{}))
		peers := newPeers(t)
		reached := func() bool {
			time.Sleep(time.Second)
			_, err := peers.Do(t.Context(), ring.Ref{ID: ring.ID{1}, Addr: "b.test:7400"}, node.Op{Kind: node.OpGet, Key: key(1)})
			return errors.Is(err, node.ErrNotOwner)
		}
		if reached() {
			t.Fatal("reached b.test although DNS is stale")
		}
		correct()
		eventually(t, "the right server", reached)
		dns.Set("b.test", "127.0.0.1")
		for range 5 {
			if !reached() {
				t.Fatal("left the right server")
			}
		}
	})
}

// A server is not accepted as a voter or a neighbor under another server's name. It would be adopted under that name
// and dropped under its own, without end.
func TestServerUnderAnotherName(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := new(stub)
		a.alone("a.test:7400")
		serveNamed(t, a, new(stub))
		peers := newPeers(t)
		for addr, want := range map[string]error{"a.test:7400": nil, "b.test:7400": node.ErrNoNode} {
			if _, err := peers.Grant(t.Context(), node.Member{Addr: addr}, node.Ballot{}, nil); !errors.Is(err, want) {
				t.Errorf("grant at %s: got %v, want %v", addr, err, want)
			}
			if _, err := peers.Neighbors(t.Context(), ring.Ref{ID: ring.ID{1}, Addr: addr}); !errors.Is(err, want) {
				t.Errorf("neighbors at %s: got %v, want %v", addr, err, want)
			}
		}
	})
}

// A stream that the wrong server has accepted does not tie later watches to that server.
func TestWatchLeavesASharedConnection(t *testing.T) {
	for _, kind := range []string{"key", "prefix"} {
		runBubble(t, kind, func(t *testing.T) {
			var reached atomic.Bool
			accept := func(ctx context.Context) error {
				reached.Store(true)
				<-ctx.Done()
				return ctx.Err()
			}
			a := &stub{watch: func(ctx context.Context, key []byte, _ node.Version, _ func(node.Result) error) error {
				if string(key) == "accepted" {
					<-ctx.Done()
				}
				return &node.NotOwnerError{}
			}}
			b := &stub{
				watch: func(ctx context.Context, _ []byte, _ node.Version, _ func(node.Result) error) error {
					return accept(ctx)
				},
				prefixes: func(ctx context.Context, _ []byte, _ func(node.Stored) error) error { return accept(ctx) },
			}
			b.alone("b.test:7400")
			dns, correct := serveNamed(t, a, b)
			correct()
			c := newClient(t, "b.test:7400", nil)
			if _, err := c.Hello(t.Context()); err != nil {
				t.Fatal(err)
			}
			dns.Set("b.test", "127.0.0.1")
			go func() { _ = c.Watch(t.Context(), []byte("accepted"), node.Version{}, nil) }()
			time.Sleep(time.Second)
			correct()
			var err error
			if kind == "key" {
				err = c.Watch(within(t, 5*time.Second), key(1), node.Version{}, nil)
			} else {
				err = c.WatchPrefix(within(t, 5*time.Second), nil, rpc.PrefixOptions{}, nil)
			}
			if !reached.Load() {
				t.Errorf("the watch has not reached b.test: %v", err)
			}
		})
	}
}

// A client inside a server leaves the wrong peer, even if the server's own calls reach the right one.
func TestEmbeddedClientChecksWhoAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		answering := func(err error) *stub {
			return &stub{do: func(context.Context, node.Op) (node.Result, error) { return node.Result{}, err }}
		}
		dns, correct := serveNamed(t, answering(node.ErrNoNode), answering(nil))
		correct()
		peers := newPeers(t)
		if _, err := peers.Hello(t.Context(), "b.test:7400"); err != nil {
			t.Fatal(err)
		}
		dns.Set("b.test", "127.0.0.1")
		dns.Set("a.test", "127.0.0.3") // so that the client cannot turn to the server that it discovers
		cfg := rpc.DefaultClientConfig("b.test:7400")
		cfg.Here = &rpc.Here{Addr: "127.0.0.1:1", Peers: func() *rpc.Peers { return peers }}
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		reached := func() bool { return second(c.Get(t.Context(), key(1), node.LevelQuorum)) == nil }
		if reached() {
			t.Fatal("reached b.test although DNS is stale")
		}
		correct()
		eventually(t, "the right server", reached)
	})
}
