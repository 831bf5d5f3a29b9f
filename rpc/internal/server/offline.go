package server

import (
	"context"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// EnableOffline makes a peer pass the operations that are not direct through o. Call it before Serve. The server's
// background work is running by then, and reads the revocations through it.
func (i internals) EnableOffline(o forced.Offline) {
	i.s.offline.Store(&o)
	chordv1.RegisterExchangeServiceServer(i.s.grpc, exchangeService{offline: o})
}

// exchangeService implements ExchangeService.
type exchangeService struct {
	chordv1.UnimplementedExchangeServiceServer
	offline forced.Offline
}

func (e exchangeService) Borrow(_ context.Context, m *chordv1.BorrowRequest) (*chordv1.BorrowResponse, error) {
	q, err := wire.BorrowRequestFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	a, err := e.offline.Lend(q)
	if err != nil {
		return nil, err
	}
	return wire.BorrowResponseToProto(&a), nil
}

// doForClient executes an operation that is not direct. A peer may do so even while it is not a member of its ring.
func (s *Server) doForClient(ctx context.Context, p *process, op node.Op) (node.Result, error) {
	switch offline := s.offline.Load(); {
	case offline != nil && !(*offline).Idle():
		return (*offline).Do(ctx, op)
	case !p.Ready():
		return node.Result{}, node.ErrNotReady
	}
	return p.Do(ctx, op)
}

// listOffline answers a request that has the field Offline.
func (s *Server) listOffline(ctx context.Context, p *process, arc ring.Arc, request *chordv1.ListRequest) (*chordv1.ListResponse, error) {
	placement, offline := p.Placement(), s.offline.Load()
	if offline == nil || placement == ring.Unplaced {
		return new(chordv1.ListResponse), nil
	}
	var from node.Cursor
	if key := request.GetFromKey(); len(key) > 0 {
		from = node.Cursor{Place: placement.Of(key), Key: key}
	}
	entries, ok, err := (*offline).List(ctx, arc, from, int(request.GetLimit()))
	if err != nil {
		return nil, err
	}
	m := listResponse(&node.Listing{Entries: entries}, request)
	m.Deed, m.Offline = nil, ok
	return m, nil
}
