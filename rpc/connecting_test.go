package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/link"
)

// openConns counts the connections that are opened after it was installed, and are still open.
func openConns(t *testing.T) *atomic.Int32 {
	open := new(atomic.Int32)
	t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
		conn, err := memory.Dial(ctx, network, to)
		if err != nil {
			return nil, err
		}
		open.Add(1)
		return &closeCounter{conn, sync.OnceFunc(func() { open.Add(-1) })}, nil
	}))
	return open
}

type closeCounter struct {
	net.Conn
	closed func()
}

func (c *closeCounter) Close() error {
	c.closed()
	return c.Conn.Close()
}

// A server with many peers opens a second connection to one only for traffic that could delay small calls, and closes it
// when that traffic has ended.
func TestLightTrafficNeedsOneConnection(t *testing.T) {
	runBubble(t, "plaintext", func(t *testing.T) {
		servers := routedServers(t, 14, false)
		a, others := servers[0], servers[1:]
		a.greet(t, others...)
		further := openConns(t)
		small := node.Op{Kind: node.OpPut, Key: []byte("key"), Value: make([]byte, 100)}
		large := node.Op{Kind: node.OpPut, Key: []byte("key"), Value: make([]byte, 100<<10)}
		do := func(to *routedServer, op node.Op, times int, want int32) {
			t.Helper()
			for range times {
				if _, err := a.peers.Do(within(t, time.Second), to.Ref, op); err != nil {
					t.Fatal(err)
				}
			}
			if synctest.Wait(); further.Load() != want {
				t.Fatalf("after %d calls of kind %v: got %d further connections, want %d", times, op.Kind, further.Load(), want)
			}
		}
		for _, to := range others {
			do(to, small, 3, 0)
		}
		do(others[0], large, 1, 1)
		do(others[1], node.Op{Kind: node.OpGet, Key: []byte("key")}, 1, 2)
		do(others[2], small, 200, 3)
		for range 5 { // the peers stay in use
			time.Sleep(30 * time.Second)
			a.greet(t, others[:3]...)
		}
		do(others[0], small, 1, 0)
		do(others[0], large, 1, 1)
	})
}

// lateServer is the signal of a server that runs late by a fixed amount.
type lateServer struct {
	lateness.Unmeasured
	own   time.Duration
	heard sync.Map // by address

	widespread atomic.Bool
}

func (l *lateServer) Widespread() bool { return l.widespread.Load() }

func (l *lateServer) Grace(string) time.Duration { return l.own }

func (l *lateServer) Hear(peer string, grace time.Duration) { l.heard.Store(peer, grace) }

func (s *routedServer) runLate(grace time.Duration) *lateServer {
	l := &lateServer{own: grace}
	s.local.Internal(contract.InModule{}).SetLateness(l)
	return l
}

func TestRequestsAndResponsesCarryTheGrace(t *testing.T) {
	runBubble(t, "plaintext", func(t *testing.T) {
		late, caller, callee := routedRing(t, false)
		late.runLate(time.Second)
		signals := map[string]*lateServer{"caller": caller.runLate(0), "callee": callee.runLate(0)}
		caller.greet(t, late)
		_, _ = callee.peers.Hello(within(t, time.Second), late.Addr) // only known peers are heard
		signals["callee"].heard.Clear()
		late.greet(t, callee)
		for name, signal := range signals {
			if got, _ := signal.heard.Load(late.Addr); got != time.Second {
				t.Errorf("the %s has heard of the grace %v, want 1s", name, got)
			}
		}
	})
}

// A late server that fails to answer a call-back in time is not told that it is behind a firewall.
func TestCallBackToLateServerShowsNothing(t *testing.T) {
	for name, grace := range map[string]time.Duration{"punctual": 0, "late": time.Second} {
		runBubble(t, name, func(t *testing.T) {
			a, b, _ := routedRing(t, false)
			a.runLate(grace)
			silence := installCutter(t, a.Addr)
			silence.cut.Store(true)
			silence.noBridge.Store(true)
			outcome, err := a.peers.Internal(contract.InModule{}).AskCallBack(t.Context(), b.Addr)
			if late := grace > 0; errors.Is(err, load.ErrOverloaded) != late || (outcome.Failure == "") != late {
				t.Errorf("got the failure %q and the error %v", outcome.Failure, err)
			}
		})
	}
}

// A busy server still calls back, because a peer behind NAT learns only from the result that it needs a relay.
func TestBusyServerCallsBack(t *testing.T) {
	for grace, refuses := range map[time.Duration]bool{lateness.MinWarning: false, lateness.MaxGrace / 4: true} {
		runBubble(t, grace.String(), func(t *testing.T) {
			a, b, _ := routedRing(t, false)
			b.runLate(grace).widespread.Store(true)
			outcome, err := a.peers.Internal(contract.InModule{}).AskCallBack(t.Context(), b.Addr)
			if (err != nil) != refuses || outcome.Failure != "" {
				t.Errorf("got the failure %q and the error %v", outcome.Failure, err)
			}
		})
	}
}

// The first server that a new client meets does not have to forward a large DoAll to all the others.
func TestLargeDoAllGoesToTheOwners(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 40)
		r.set(func() {
			var refs []ring.Ref
			for _, p := range r.members {
				refs = append(refs, p.self)
			}
			for _, p := range r.members {
				p.state = ring.NewState(p.self, node.DefaultConfig().Successors)
				p.state.Ideal(refs)
			}
		})
		pairs := make([]rpc.Pair, 300)
		for i := range pairs {
			pairs[i] = rpc.Pair{Key: fakeKey(i), Value: []byte("value")}
		}
		for _, answer := range r.client(nil).PutMany(t.Context(), pairs, node.LevelQuorum) {
			if answer.Err != nil {
				t.Fatal(answer.Err)
			}
		}
		if got := look(r, func() int { return r.forwards }); got > 1 {
			t.Errorf("got %d forwarded operations, want at most the one that opens the stream", got)
		}
	})
}
