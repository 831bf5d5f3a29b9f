package server

import (
	"context"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/tunnel"
)

// bridgeService implements BridgeService.
type bridgeService struct {
	chordv1.UnimplementedBridgeServiceServer
	s *Server
}

// Connect carries a connection to another server until either side ends it.
func (b bridgeService) Connect(stream chordv1.BridgeService_ConnectServer) error {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	if gate.IsClient(b.s.gate.Caller(ctx)) {
		return &access.Refusal{Text: "only servers may use a bridge", Err: access.ErrDenied}
	}
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	go func() {
		select {
		case <-ctx.Done():
		case <-b.s.stopping:
			cancel()
		}
	}()
	if first.GetCheckOnly() {
		return b.check(ctx, stream, first.GetTo())
	}
	dest, err := b.s.links.Bridge(ctx, first.GetTo())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { link.Reset(dest) })
	if err := stream.Send(new(chordv1.BridgeData)); err != nil {
		return err
	}
	tunnel.Over(dest, func() { link.Reset(dest) }).Run(tunnel.Bridge(stream))
	return nil
}

// check tells the caller whether this server reaches addr. The call ends as canceled, so in the metrics, the successful
// calls of Connect are the connections that this server has carried.
func (b bridgeService) check(ctx context.Context, stream chordv1.BridgeService_ConnectServer, addr string) error {
	if err := b.s.links.CheckDestination(ctx, addr); err != nil {
		return err
	}
	if err := stream.Send(new(chordv1.BridgeData)); err != nil {
		return err
	}
	return context.Canceled
}
