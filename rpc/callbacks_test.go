package rpc_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func TestDeprecatedCallbacks(t *testing.T) {
	peers := newPeers(t)
	wrapper := struct{ *rpc.Peers }{peers}
	//lint:ignore SA1019 the method is released
	if wrapper.Callbacks(wrapper) != nil || peers.Callbacks(peers) == nil {
		t.Error("only a Peers that is not wrapped may offer callbacks")
	}
}

// recordingReplica is a server that remembers the order of the versions that it has stored.
type recordingReplica struct {
	stub
	mu     sync.Mutex
	stored []node.Version
}

func (r *recordingReplica) Exchange(_ context.Context, _ node.Member, parts []node.Part) []node.PartAnswer {
	r.mu.Lock()
	defer r.mu.Unlock()
	answers := make([]node.PartAnswer, len(parts))
	for i, part := range parts {
		for _, record := range part.Records {
			answers[i].Versions = append(answers[i].Versions, record.Version)
		}
		r.stored = append(r.stored, answers[i].Versions...)
	}
	return answers
}

// refusingReplica refuses the parts of odd epochs.
type refusingReplica struct{ recordingReplica }

func (r *refusingReplica) Exchange(ctx context.Context, to node.Member, parts []node.Part) []node.PartAnswer {
	answers := r.recordingReplica.Exchange(ctx, to, parts)
	for i, part := range parts {
		if part.By.Epoch%2 == 1 {
			answers[i] = node.PartAnswer{Err: node.ErrStoreFull}
		}
	}
	return answers
}

// Each part keeps its own ballot and its own answer, both in calls of their own and when all share one call.
func TestStartExchangeWithSeveralParts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		peers := newPeers(t)
		s := serve(t, new(refusingReplica), rpc.ServerOptions{})
		var parts []node.Part
		for epoch := range uint64(5) {
			part := node.Part{By: node.Ballot{Epoch: 1 + epoch, Owner: ring.ID{1}}}
			for i := range 1 + int(epoch)%3 {
				part.Records = append(part.Records, node.Record{Key: key(i), Version: node.Version{Time: 10*epoch + uint64(i), Origin: 1}})
			}
			parts = append(parts, part)
		}
		for _, when := range []string{"before the server's release is known", "afterward"} {
			done := make(chan []node.PartAnswer)
			peers.Internal(contract.InModule{}).StartExchange(t.Context(), node.Member{Addr: s.addr}, parts, false,
				func(answers []node.PartAnswer) { done <- slices.Clone(answers) })
			for i, a := range <-done {
				stored := slices.EqualFunc(a.Versions, parts[i].Records, func(v node.Version, r node.Record) bool { return v == r.Version })
				if refuse := parts[i].By.Epoch%2 == 1; errors.Is(a.Err, node.ErrStoreFull) != refuse || stored == refuse {
					t.Errorf("%s, part %d: got %v, %v", when, i, a.Versions, a.Err)
				}
			}
		}
	})
}

// StartExchange stores records in order, whether or not they fit in one message.
func TestStartExchange(t *testing.T) {
	for _, size := range []int{1, 400 << 10} {
		bubble(t, func(t *testing.T) {
			replica, peers := new(recordingReplica), newPeers(t)
			s := serve(t, replica, rpc.ServerOptions{})
			var records []node.Record
			var want []node.Version
			for i := range 7 {
				want = append(want, node.Version{Time: uint64(1 + i), Origin: 1})
				records = append(records, node.Record{Key: key(i), Value: make([]byte, size), Version: want[i]})
			}
			done := make(chan []node.PartAnswer)
			peers.Internal(contract.InModule{}).StartExchange(t.Context(), node.Member{Addr: s.addr},
				[]node.Part{{Records: records}}, size == 1, func(answers []node.PartAnswer) { done <- slices.Clone(answers) })
			if a := (<-done)[0]; a.Err != nil || !slices.Equal(a.Versions, want) || !slices.Equal(replica.stored, want) {
				t.Errorf("values of %d bytes: got %v, %v, and %v were stored", size, a.Versions, a.Err, replica.stored)
			}
		})
	}
}

// StartAll transfers programs and replies of any size.
func TestStartAllWithLargePrograms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const large = 2 << 20
		s := serve(t, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			return node.Result{Value: make([]byte, large)}, nil
		}}, rpc.ServerOptions{})
		peers := newPeers(t)
		for _, op := range []node.Op{program(1, 0), program(large, 0)} {
			done := make(chan node.Answer)
			peers.Internal(contract.InModule{}).StartAll(t.Context(), time.Second, s.node(), []node.Op{op}, []int{0},
				func(_ int, r node.Result, err error) { done <- node.Answer{Result: r, Err: err} })
			if a := <-done; a.Err != nil || len(a.Result.Value) != large {
				t.Errorf("a program of %d bytes: got %d bytes, %v", len(op.Value), len(a.Result.Value), a.Err)
			}
		}
	})
}

// Large replies cannot slow down the owner's loop, so the server must limit how many of them wait for memory.
func TestWaitingLargeRepliesAreLimited(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size, programs = 1 << 20, 20
		owner := &answersTogether{reply: make([]byte, size)}
		s := serve(t, owner, rpc.ServerOptions{MaxUnread: 4 * size})
		delivered := 0
		ops := slices.Repeat([]node.Op{program(1, 0)}, programs)
		for _, a := range doAll(within(t, time.Minute), newPeers(t), s.node(), ops...) {
			if a.Err == nil {
				delivered++
			} else if !errors.Is(a.Err, node.ErrUnknown) {
				t.Error(a.Err)
			}
		}
		if delivered < 4 || delivered == programs {
			t.Errorf("%d of %d replies were delivered", delivered, programs)
		}
	})
}
