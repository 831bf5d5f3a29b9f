package contract

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// PeersOf returns the complete form of a transport. The blocking RPCs of an application's transport run as tasks of rt.
func PeersOf(p kv.Peers, rt kv.Runtime) Peers {
	switch t := p.(type) {
	case Peers:
		return t
	case interface{ Internal(InModule) RPCPeers }:
		if builtin := t.Internal(InModule{}); builtin.Public() == p {
			return builtin
		}
	}
	a := &peersAdapter{Peers: p, rt: rt}
	a.exchanger, _ = p.(kv.Exchanger)
	a.confirmer, _ = p.(kv.Confirmer)
	a.gatherer, _ = p.(kv.Gatherer)
	return a
}

// RPCPeers lies behind the accessor of rpc.Peers.
type RPCPeers interface {
	Peers
	// Public returns the value whose accessor has returned this one.
	Public() kv.Peers
	// AskCallBack asks the server at addr to connect to this server. An error means that the outcome is unknown.
	AskCallBack(ctx context.Context, addr string) (CallBack, error)
	// Refuses reports whether the machine of the server at addr refuses a direct connection.
	Refuses(ctx context.Context, addr string) bool
	// OnOtherRing makes the Peers call f whenever a server refuses this member because it belongs to another ring. Call it
	// before the first RPC.
	OnOtherRing(f func(addr string))
	// Borrow calls forced.Offline.Lend on the peer at addr.
	Borrow(ctx context.Context, addr string, q *forced.BorrowRequest) (forced.BorrowResponse, error)
}

// CallBack is the outcome of another server's attempt to connect to this server.
type CallBack struct {
	Failure string // empty after a success
	Source  string // the IP address from which that server sees this server's connections come
	Alias   string // where it has reached this server, if the tested address has failed

	// As in that server's kv.Hello.
	Addr                    string
	Nodes                   []ring.Ref
	PeerToPeer, KnowsGuests bool
}

// peersAdapter completes an application's transport. That transport may wrap ours, and must then still see every RPC,
// so the adapter calls only released methods.
type peersAdapter struct {
	kv.Peers
	rt kv.Runtime

	// Each of these may be nil.
	exchanger kv.Exchanger
	confirmer kv.Confirmer
	gatherer  kv.Gatherer
}

func (a *peersAdapter) Probe(ctx context.Context, to kv.Member) (kv.Granted, error) {
	return ProbeByGrant(ctx, a.Peers, to)
}

func (a *peersAdapter) Transferring() bool { return false }

func (a *peersAdapter) TakesDeltas(string) bool { return false }

func (a *peersAdapter) HandsOver() bool { return false }

func (a *peersAdapter) Handover(context.Context, kv.Member, HandoverRequest) (HandoverState, error) {
	return HandoverDeclined, errors.ErrUnsupported
}

func (a *peersAdapter) Exchange(ctx context.Context, to kv.Member, parts []kv.Part) []kv.PartAnswer {
	if len(parts) == 1 {
		return []kv.PartAnswer{a.send(ctx, to, &parts[0])}
	}
	if a.exchanger != nil {
		return a.exchanger.Exchange(ctx, to, parts)
	}
	answers := make([]kv.PartAnswer, len(parts))
	a.rt.Gather(len(parts), func(i int) error {
		answers[i] = a.send(ctx, to, &parts[i])
		return nil
	}, nil, func(int, error) (enough bool) { return false })
	return answers
}

func (a *peersAdapter) send(ctx context.Context, to kv.Member, part *kv.Part) (answer kv.PartAnswer) {
	if len(part.Wants) > 0 {
		answer.Found, answer.Err = a.Fetch(ctx, to, part.By, part.Wants)
	} else {
		answer.Versions, answer.Err = a.Apply(ctx, to, part.By, part.Records, nil)
	}
	return answer
}

func (a *peersAdapter) StartExchange(ctx context.Context, to kv.Member, parts []kv.Part, _ bool, done func([]kv.PartAnswer)) {
	a.rt.Go(func() { done(a.Exchange(ctx, to, parts)) })
}

// Flush has nothing to do, because StartExchange holds no message.
func (a *peersAdapter) Flush(string) {}

func (a *peersAdapter) StartFetch(ctx context.Context, to kv.Member, wants []kv.Want, done func([]kv.Found, error)) {
	a.rt.Go(func() { done(a.Fetch(ctx, to, kv.Ballot{}, wants)) })
}

func (a *peersAdapter) Confirms() bool { return a.confirmer != nil }

func (a *peersAdapter) StartConfirm(ctx context.Context, to kv.Member, ranges []kv.OwnedRange, done func([]bool, error)) {
	a.rt.Go(func() { done(a.confirmer.Confirm(ctx, to, ranges)) })
}

func (a *peersAdapter) StartAll(
	ctx context.Context, timeout time.Duration, to ring.Ref, ops []kv.Op, indexes []int, answer func(int, kv.Result, error),
) (started bool) {
	if a.gatherer == nil || len(ops) == 1 {
		return false
	}
	indexes = slices.Clone(indexes)
	own := make([]kv.Op, len(indexes))
	for n, i := range indexes {
		own[n] = ops[i]
	}
	a.rt.Go(func() {
		ctx, cancel := a.rt.WithTimeout(ctx, timeout)
		defer cancel()
		a.gatherer.DoAll(ctx, to, own, func(n int, r kv.Result, err error) { answer(indexes[n], r, err) })
	})
	return true
}
