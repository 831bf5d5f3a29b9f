package server

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/lateness"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// ringService implements RingService.
type ringService struct {
	chordv1.UnimplementedRingServiceServer
	s *Server
}

// Hello responds even if this server is not ready, because that is how callers learn that it is not ready, or that it
// belongs to a different ring.
func (r ringService) Hello(ctx context.Context, m *chordv1.HelloRequest) (*chordv1.HelloResponse, error) {
	if m.GetSelf() != nil || len(m.GetGathered()) > 0 { // only servers may take part in bootstrapping a ring
		if err := gate.Introduces(ctx, r.s.gate.Caller(ctx), m.GetSelf()); err != nil {
			return nil, err
		}
	}
	if m.GetSelf() != nil { // the oldest servers cannot be recognized by their user agent
		if err := self.AdmitFormat(r.s.local, self.CallerFormat(ctx)); err != nil {
			return nil, err
		}
	}
	p, err := r.s.process()
	if err := self.Meet(r.s.local, m); err != nil {
		return nil, err
	}
	r.s.awaitReturn(ctx, m.GetSelf().GetAddr())
	answer := self.HelloResponse(r.s.local, err == nil && p.Ready(), m.GetSelf() != nil && len(m.GetCluster()) == 0)
	// Read the placement only after building the response. A server sets the placement of a new ring before it announces
	// the bootstrap. If the response announces a bootstrap, this call therefore returns the new ring's placement.
	rule := ring.BySHA256
	if err == nil {
		rule = p.Placement()
	}
	if m.GetSelf() == nil && self.Waits(r.s.local) {
		rule = ring.Unplaced // the server may still join a different ring, and clients cache the placement
	}
	wire.SetPlacement(answer, rule, m.GetNewest())
	if answer.Member && m.GetSelf() != nil && !m.GetCallBack() { // a caller that is testing its address may not keep it
		answer.EarlierJoiners = r.enqueue(m.GetSelf())
	}
	if m.GetCallBack() {
		if lateness.Severe(self.LatenessOf(r.s.local)) { // every server that is slow to join asks its seeds for this handshake
			return nil, wire.ErrOverloaded
		}
		outcome, err := r.s.callBack(ctx, m.GetSelf())
		if err != nil {
			return nil, err
		}
		answer.CallBack = outcome
	}
	answer.KnowsGuests = r.s.knowsGuests
	answer.Frames = r.s.framed != nil
	answer.Deltas = err != nil || p.own != nil // a stream may be opened while the server is still starting
	if err == nil {
		if t := p.RingTime().Agreed; !t.IsZero() {
			answer.RingTimeMs = uint64(t.UnixMilli())
		}
	}
	if err == nil && p.own != nil {
		answer.MajorityTimeMs = uint64(max(0, p.own.Internal(contract.InModule{}).MajorityTime().UnixMilli()))
	}
	return answer, nil
}

// enqueue adds the caller to the join queue if it has yet to choose its ID, and returns the servers before it.
func (r ringService) enqueue(caller *chordv1.Process) []string {
	id, addr, err := wire.IdentityFromProto("self", caller)
	if err != nil || !ring.ServerID(id.Process).Provisional() {
		return nil
	}
	return r.s.joiners.Enter(id.Process, addr, time.Now())
}

func (r ringService) Neighbors(_ context.Context, m *chordv1.NeighborsRequest) (*chordv1.NeighborsResponse, error) {
	id, err := wire.IdFromProto("node", m.GetNode())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	p, err := r.s.process()
	if err != nil {
		return nil, err
	}
	view, err := p.Neighbors(id)
	if err != nil {
		return nil, err
	}
	hash := wire.HashView(view)
	if hash == m.GetKnown() {
		return &chordv1.NeighborsResponse{Hash: hash, Unchanged: true}, nil
	}
	answer := wire.ViewToProto(view)
	answer.Hash = hash
	return answer, nil
}

func (r ringService) Notify(ctx context.Context, m *chordv1.NotifyRequest) (*chordv1.NotifyResponse, error) {
	id, err := wire.IdFromProto("node", m.GetNode())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	from, err := wire.RefFromProto("from", m.GetFrom())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	if from.Addr == "" {
		return nil, wire.Invalid(wire.BadField("from.addr", "missing, although the field is required"))
	}
	if err := gate.SpeaksFor(ctx, from.ID); err != nil {
		return nil, err
	}
	p, err := r.s.process()
	if err != nil {
		return nil, err
	}
	r.s.awaitReturn(ctx, from.Addr)
	if m.GetChanged() {
		return &chordv1.NotifyResponse{}, p.Changed(id, from)
	}
	return &chordv1.NotifyResponse{}, p.Notify(id, from)
}

func (r ringService) Route(_ context.Context, m *chordv1.RouteRequest) (*chordv1.RouteResponse, error) {
	at, err := wire.OptionalID("node", m.GetNode())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	id, err := wire.IdFromProto("id", m.GetId())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	avoid, err := wire.IdsFromProto("avoid", m.GetAvoid())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	p, err := r.s.process()
	if err != nil {
		return nil, err
	}
	if err := wire.CheckLookup(m.GetNewest(), p.Placement()); err != nil {
		return nil, err
	}
	step, err := p.Route(at, id, avoid)
	if err != nil {
		return nil, err
	}
	return wire.StepToProto(step), nil
}

func (r ringService) Forward(_ context.Context, m *chordv1.ForwardRequest) (*chordv1.ForwardResponse, error) {
	at, q, err := wire.QueryFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	p, err := r.s.process()
	if err != nil {
		return nil, err
	}
	return &chordv1.ForwardResponse{}, p.Forward(at, q)
}

func (r ringService) Arrived(_ context.Context, m *chordv1.ArrivedRequest) (*chordv1.ArrivedResponse, error) {
	a, err := wire.ArrivalFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	p, err := r.s.process()
	if err != nil {
		return nil, err
	}
	return &chordv1.ArrivedResponse{}, p.Arrived(a)
}
