package rpc_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/link"
)

// emptyLender answers for all keys, and has no record for any of them.
type emptyLender struct{ forced.Offline }

func (emptyLender) Idle() bool { return true }

func (emptyLender) Lend(q *forced.BorrowRequest) (forced.BorrowResponse, error) {
	return forced.BorrowResponse{Answered: len(q.Keys)}, nil
}

// Records prefer a connection of their own. If a firewall blocks it, they take the established one, which must survive.
func TestBorrowWhileNewConnectionsAreBlocked(t *testing.T) {
	firewalls := map[string]func(context.Context) (net.Conn, error){
		"drops": func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		},
		"rejects":                  func(context.Context) (net.Conn, error) { return nil, errors.New("no route to host") },
		"accepts and stays silent": acceptSilently,
	}
	for name, dial := range firewalls {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				servers := routedServers(t, 2, false, func(s *rpc.Server) { s.Internal(contract.InModule{}).EnableOffline(emptyLender{}) })
				borrower, lender := servers[0], servers[1]
				borrower.greet(t, lender)
				var attempts atomic.Int32
				t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, _, _ string) (net.Conn, error) {
					attempts.Add(1)
					return dial(ctx)
				}))
				for round := range 3 {
					request := &forced.BorrowRequest{Keys: [][]byte{key(1), key(2)}}
					got, err := borrower.peers.Internal(contract.InModule{}).Borrow(within(t, 5*time.Second), lender.Addr, request)
					if err != nil || got.Answered != 2 {
						t.Fatalf("round %d: got %+v and %v, want an answer for both keys", round, got, err)
					}
					time.Sleep(5 * time.Second) // gRPC keeps trying to connect
				}
				if attempts.Load() == 0 {
					t.Error("the records did not try a connection of their own")
				}
				if lost := borrower.lost.Load(); lost > 0 {
					t.Errorf("the lender was declared down %d times", lost)
				}
			})
		})
	}
}
