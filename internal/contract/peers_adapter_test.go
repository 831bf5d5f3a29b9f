package contract_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// intercepting is an application's wrapper that fails each RPC with the name of its method.
type intercepting struct{ *rpc.Peers }

func (intercepting) Grant(context.Context, kv.Member, kv.Ballot, []ring.Arc) (kv.Granted, error) {
	return kv.Granted{}, errors.New("grant")
}

func (intercepting) Apply(context.Context, kv.Member, kv.Ballot, []kv.Record, []kv.Version) ([]kv.Version, error) {
	return nil, errors.New("apply")
}

func (intercepting) Fetch(context.Context, kv.Member, kv.Ballot, []kv.Want) ([]kv.Found, error) {
	return nil, errors.New("fetch")
}

func (intercepting) Confirm(context.Context, kv.Member, []kv.OwnedRange) ([]bool, error) {
	return nil, errors.New("confirm")
}

func (intercepting) Exchange(_ context.Context, _ kv.Member, parts []kv.Part) []kv.PartAnswer {
	return slices.Repeat([]kv.PartAnswer{{Err: errors.New("exchange")}}, len(parts))
}

func (intercepting) DoAll(_ context.Context, _ ring.Ref, ops []kv.Op, answer func(int, kv.Result, error)) {
	for i := range ops {
		answer(i, kv.Result{}, fmt.Errorf("do %s", ops[i].Key))
	}
}

func TestPeersOfOurTransport(t *testing.T) {
	ours := new(rpc.Peers)
	if contract.PeersOf(ours, nil) != ours.Internal(contract.InModule{}) {
		t.Error("our transport is adapted like an application's")
	}
}

func TestWrapperSeesEveryRPC(t *testing.T) {
	rt := kv.NewLive()
	defer rt.Close()
	wrapper := intercepting{new(rpc.Peers)}
	for transport, want := range map[kv.Peers]string{
		wrapper:                     "[grant apply exchange exchange fetch confirm 1: do b]",
		struct{ kv.Peers }{wrapper}: "[grant apply apply fetch fetch]",
	} {
		if got := fmt.Sprint(callAll(t.Context(), contract.PeersOf(transport, rt))); got != want {
			t.Errorf("%T: got %s, want %s", transport, got, want)
		}
	}
}

// callAll sends each RPC that kv.Peers lacks, and returns the errors.
func callAll(ctx context.Context, p contract.Peers) (errs []error) {
	var to kv.Member
	write, read := kv.Part{Records: make([]kv.Record, 1)}, kv.Part{Wants: make([]kv.Want, 1)}
	ended := make(chan error)
	_, err := p.Probe(ctx, to)
	errs = append(errs, err)
	if p.HandsOver() {
		_, err = p.Handover(ctx, to, contract.HandoverRequest{})
		errs = append(errs, err)
	}
	p.StartExchange(ctx, to, []kv.Part{write}, true, func(a []kv.PartAnswer) { ended <- a[0].Err })
	errs = append(errs, <-ended)
	for _, a := range p.Exchange(ctx, to, []kv.Part{write, read}) {
		errs = append(errs, a.Err)
	}
	p.StartFetch(ctx, to, read.Wants, func(_ []kv.Found, err error) { ended <- err })
	errs = append(errs, <-ended)
	if p.Confirms() {
		p.StartConfirm(ctx, to, nil, func(_ []bool, err error) { ended <- err })
		errs = append(errs, <-ended)
	}
	ops := []kv.Op{{Key: []byte("a")}, {Key: []byte("b")}}
	started := p.StartAll(ctx, time.Minute, ring.Ref{}, ops, []int{1}, func(i int, _ kv.Result, err error) { ended <- fmt.Errorf("%d: %w", i, err) })
	if started {
		errs = append(errs, <-ended)
	}
	return errs
}
