package peers

import (
	"context"
	"errors"
	"net"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Borrow implements contract.RPCPeers.
func (p fullPeers) Borrow(ctx context.Context, addr string, q *forced.BorrowRequest) (a forced.BorrowResponse, err error) {
	var m *chordv1.BorrowResponse
	request := wire.BorrowRequestToProto(q)
	if len(q.Keys) > 0 {
		m, err = p.borrowRecords(ctx, addr, request)
	}
	// A firewall can block new connections while the established one works.
	if len(q.Keys) == 0 || errors.Is(err, wire.ErrNotSent) || errors.Is(err, errRerouted) {
		m, err = ask(ctx, p.Peers, ring.Ref{Addr: addr}, chordv1.NewExchangeServiceClient, chordv1.ExchangeServiceClient.Borrow, request)
	}
	if err != nil {
		return a, err
	}
	if a, err = wire.BorrowResponseFromProto(m); err != nil {
		return forced.BorrowResponse{}, wire.Malformed(addr, err)
	}
	return a, nil
}

// borrowRecords uses a connection of its own. On a thin link, the RPCs of the ring would otherwise time out behind the
// records, so this server could not rejoin until it had copied them all.
func (p *Peers) borrowRecords(ctx context.Context, addr string, request *chordv1.BorrowRequest) (*chordv1.BorrowResponse, error) {
	r, err := p.acquire(addr)
	if err != nil {
		return nil, err
	}
	defer r.release()
	open := func(ctx context.Context) (net.Conn, error) { return r.conn.OpenWatched(withOptional(ctx)) }
	conn, err := r.borrowing.get(addr, open, slices.Concat(p.dial, link.WithGrace(), p.routes.dialOptions(addr)))
	if err != nil {
		return nil, err
	}
	m, err := link.Invoke(ctx, addr, chordv1.NewExchangeServiceClient(conn).Borrow, request)
	return m, p.explain(r, err)
}
