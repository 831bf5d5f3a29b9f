package server

import (
	"context"
	"errors"
	"slices"

	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/relay"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// EnableRelaying enables RelayService, and calls to guests. The server must use TLS, and its Peers a reach.Table. Call
// it before Serve.
func (i internals) EnableRelaying(hooks contract.RelayHooks) self.HostRelaying {
	service := relayService{s: i.s, hooks: hooks, relaying: i.s.links.EnableRelaying(hooks)}
	chordv1.RegisterRelayServiceServer(i.s.grpc, service)
	i.s.knowsGuests = true
	return service.relaying
}

// relayService implements RelayService.
type relayService struct {
	chordv1.UnimplementedRelayServiceServer
	s        *Server
	hooks    contract.RelayHooks
	relaying self.Relaying
}

// callingGuest returns the address that the calling server has as a guest.
func callingGuest(ctx context.Context) (string, error) {
	id, certified := gate.ServerID(ctx)
	if !certified {
		return "", &access.Refusal{Text: "only a server with a certificate of this ring can be a guest", Err: access.ErrDenied}
	}
	return network.GuestAddr(id), nil
}

// admit returns the address of the calling server, if this server will relay for it.
func (r relayService) admit(ctx context.Context) (guest string, err error) {
	if guest, err = callingGuest(ctx); err != nil {
		return "", err
	}
	if r.relaying.Listener() != nil {
		return "", errlike.New(node.ErrNoRoute, "the server needs a relay itself")
	}
	if err := r.relaying.Hub().CheckRoom(guest); err != nil {
		return "", err
	}
	if err := r.hooks.Admit(ctx, guest); err != nil {
		return "", errlike.New(node.ErrNoRoute, "%s", err.Error())
	}
	return guest, nil
}

// untilStop returns a context that also ends when the server begins to stop.
func (r relayService) untilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(r.s.running, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

func (r relayService) Offer(ctx context.Context, _ *chordv1.OfferRequest) (*chordv1.OfferResponse, error) {
	_, err := r.admit(ctx)
	return new(chordv1.OfferResponse), err
}

func (r relayService) Register(m *chordv1.RegisterRequest, stream chordv1.RelayService_RegisterServer) error {
	ctx, cancel := r.untilStop(stream.Context())
	defer cancel()
	guest, err := r.admit(ctx)
	if err != nil {
		return err
	}
	if m.GetRelay() != r.s.local.Addr {
		return stream.Send(&chordv1.RelayNotice{Relay: r.s.local.Addr})
	}
	self.SetRingHasGuests(r.s.local, true) // before an older server can join
	err = r.relaying.Hub().Register(ctx, guest, m.GetRun(), stream.Send)
	if errors.Is(err, relay.ErrDuplicate) {
		return stream.Send(&chordv1.RelayNotice{Relay: r.s.local.Addr, Duplicate: true})
	}
	return err
}

func (r relayService) Accept(stream chordv1.RelayService_AcceptServer) error {
	ctx, cancel := r.untilStop(stream.Context())
	defer cancel()
	guest, err := callingGuest(ctx)
	if err != nil {
		return err
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	return r.relaying.Hub().Accept(ctx, guest, first.GetConnection(), stream)
}

func (r relayService) Dial(stream chordv1.RelayService_DialServer) error {
	ctx, cancel := r.untilStop(stream.Context())
	defer cancel()
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	guest, client, hub := first.GetGuest(), !r.s.fromServer(ctx), r.relaying.Hub()
	if !network.IsGuest(guest) {
		return wire.Invalid(wire.BadField("guest", "%.80q is not the address of a guest", guest))
	}
	if !self.RingHasGuests(r.s.local) && !slices.Contains(r.hooks.Known(), guest) {
		return errlike.New(node.ErrNoRoute, "the server knows no peer with that address")
	}
	release, err := hub.Reserve(guest, client || first.GetForClient())
	if err != nil {
		return err
	}
	defer release()
	from, _ := peer.FromContext(ctx) // gRPC always sets it
	if guest == r.s.local.Addr {
		if err := stream.Send(new(chordv1.RelayData)); err != nil {
			return err
		}
		r.relaying.Listener().Serve(ctx, stream, from.Addr.String())
		return nil
	}
	if !client && !hub.Has(guest) {
		if others := r.relaying.LikelyRelays(guest); len(others) > 0 {
			return stream.Send(&chordv1.RelayData{Relays: others})
		}
	}
	if client || first.GetBulk() {
		ctx = link.WithBulk(ctx)
	}
	open := hub.Call
	if client {
		ctx, open = relay.ForClient(ctx), r.relaying.Open
	}
	leg, err := open(ctx, guest, from.Addr.String())
	if err != nil {
		return errlike.New(node.ErrNoRoute, "%s", err.Error())
	}
	defer leg.Close()
	if err := stream.Send(new(chordv1.RelayData)); err != nil {
		return err
	}
	hub.Splice(ctx, stream, leg)
	return nil
}

func (r relayService) AnnounceExit(ctx context.Context, m *chordv1.AnnounceExitRequest) (*chordv1.AnnounceExitResponse, error) {
	if err := gate.Introduces(ctx, r.s.gate.Caller(ctx), m.GetSelf()); err != nil {
		return nil, err
	}
	id, addr, err := wire.IdentityFromProto("self", m.GetSelf())
	if err != nil {
		return nil, wire.Invalid(err)
	}
	r.hooks.Exiting(id, addr, m.GetLeft())
	return new(chordv1.AnnounceExitResponse), nil
}
