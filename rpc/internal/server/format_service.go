package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/dataformat"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// formatService implements FormatService. Like adminService, it converts its errors to gRPC statuses itself.
type formatService struct {
	chordv1.UnimplementedFormatServiceServer
	format dataformat.Switch
}

func (f formatService) DataFormat(_ context.Context, request *chordv1.DataFormatRequest) (*chordv1.DataFormatResponse, error) {
	switch want := request.GetFormat(); want {
	case 0:
	case dataformat.Previous, dataformat.Current:
		if err := f.format.Request(int(want)); err != nil {
			return nil, status.Error(codes.FailedPrecondition, wire.Clip(err.Error()))
		}
	default:
		return nil, wire.ErrorToStatus(wire.Invalid(wire.BadField("format", "the value must be %d or %d, but is %d", dataformat.Previous, dataformat.Current, want)))
	}
	step := f.format.Step()
	return &chordv1.DataFormatResponse{Format: uint32(step.Format()), Stage: step.Stage().String(), WaitingFor: f.format.Laggards()}, nil
}

// admitRing refuses an RPC from another cluster, or from a server whose data format does not suit this ring.
func (s *Server) admitRing(ctx context.Context, method string) error {
	if err := self.Admit(ctx, s.local); err != nil || !s.fromServer(ctx) {
		return err
	}
	return self.AdmitServer(ctx, s.local, method)
}

// fromServer reports whether an RPC comes from another server's Peers. The permissions do not suffice to tell, because
// a client can have those of a server.
func (s *Server) fromServer(ctx context.Context) bool {
	return gate.IsPeer(ctx) && !gate.IsClient(s.gate.Caller(ctx))
}

// oldServerStream is a stream that an old server has opened. It ends when the ring stops admitting old servers.
type oldServerStream struct {
	grpc.ServerStream
	local *self.Local
}

// RecvMsg implements grpc.ServerStream.
func (s oldServerStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return self.AdmitOld(s.local)
}
