package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// TestOwnNodesOnly: a process cannot notify, claim an arc, or introduce itself for another.
func TestOwnNodesOnly(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serveSecure(t, &stub{})
		peers := newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2)))
		to := ring.Ref{ID: s.local.Identity.Node(1), Addr: s.addr}
		calls := func(from ring.ID) map[string]error {
			ballot := node.Ballot{Epoch: 1, Owner: from}
			self := ring.Ref{ID: from, Addr: "127.0.0.1:1"}
			return map[string]error{
				"notify":  peers.Notify(t.Context(), to, self),
				"changed": peers.Changed(t.Context(), to, self),
				"apply":   second(peers.Apply(t.Context(), memberAt(to), ballot, []node.Record{record(1)}, nil)),
				"fetch":   second(peers.Fetch(t.Context(), memberAt(to), ballot, []node.Want{{Key: key(1)}})),
				"grant":   second(peers.Grant(t.Context(), memberAt(to), ballot, []ring.Arc{ring.FullArc()})),
				"settle":  peers.Settle(t.Context(), memberAt(to), []node.Promise{{Arc: ring.FullArc(), Settled: ballot, Filled: ballot}}),
			}
		}
		for name, err := range calls(newLocal(2, "").Identity.Node(7)) {
			if err != nil {
				t.Errorf("%s for itself: %v", name, err)
			}
		}
		for name, err := range calls(newLocal(3, "").Identity.Node(0)) {
			if !errors.Is(err, access.ErrDenied) || rpc.MaybeApplied(err) {
				t.Errorf("%s for another: %v", name, err)
			}
		}
		if _, err := peers.Hello(t.Context(), s.addr); err != nil {
			t.Errorf("hello: %v", err)
		}
		conn, err := rpc.NewConn(s.addr, rpc.WithPass(passOf(t, ringKeys, everything))...)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		hello := &chordv1.HelloRequest{Protocol: 1, Expect: 3, Gathered: []*chordv1.Process{{Id: make([]byte, 16), Addr: "127.0.0.1:1"}}}
		if _, err := chordv1.NewRingServiceClient(conn).Hello(t.Context(), hello); status.Code(err) != codes.PermissionDenied {
			t.Errorf("a client says who is to begin a ring: %v", err)
		}
		_, err = newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 3))).Hello(t.Context(), s.addr)
		want := fmt.Sprintf("the certificate belongs to server %v, but the caller claims to be %v", newLocal(3, "").Identity, newLocal(2, "").Identity)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("hello as another: got %v, want %s", err, want)
		}
	})
}

// TestAnotherProcessAtTheAddress: calls for a node are not sent to a process that does not host it, although it has the
// address now.
func TestAnotherProcessAtTheAddress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		reached := func() { t.Error("a call reached the wrong process") }
		s := serveSecure(t, &stub{
			neighbors: func(ring.ID) (ring.View, error) { reached(); return ring.View{}, nil },
			apply:     func(context.Context, []node.Record) ([]node.Version, error) { reached(); return nil, nil },
			fetch:     func(context.Context, []node.Want) ([]node.Found, error) { reached(); return nil, nil },
			serve:     func(context.Context, node.Op) (node.Result, error) { reached(); return node.Result{}, nil },
		})
		peers := newPeers(t, rpc.WithPeerAccess(certificates(ringKeys, 2)))
		gone := ring.Ref{ID: newLocal(3, "").Identity.Node(0), Addr: s.addr}
		for name, err := range map[string]error{
			"neighbors": second(peers.Neighbors(t.Context(), gone)),
			"apply":     second(peers.Apply(t.Context(), memberAt(gone), node.Ballot{}, []node.Record{record(1)}, nil)),
			"fetch":     second(peers.Fetch(t.Context(), memberAt(gone), node.Ballot{}, []node.Want{{Key: key(1)}})),
			"do":        second(peers.Do(t.Context(), gone, node.Op{Kind: node.OpPut, Key: key(1)})),
		} {
			if !errors.Is(err, node.ErrNoNode) || rpc.MaybeApplied(err) {
				t.Errorf("%s: got %v", name, err)
			}
		}
	})
}
