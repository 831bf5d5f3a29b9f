package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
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
	// A caller that knows no format above 8 asks for it to cancel a downgrade, never to start one, and waits for the
	// stage Active.
	oldCaller := request.GetNewest() < dataformat.Current
	switch want := request.GetFormat(); {
	case want == 0, oldCaller && want == redo.Format && f.format.Step().Format() >= redo.Format:
	case want >= dataformat.Oldest && want <= dataformat.Current:
		if err := f.format.Request(int(want)); err != nil {
			return nil, status.Error(codes.FailedPrecondition, wire.Clip(err.Error()))
		}
	default:
		return nil, wire.ErrorToStatus(wire.Invalid(wire.BadField("format", "the value must be between %d and %d, but is %d", dataformat.Oldest, dataformat.Current, want)))
	}
	step := f.format.Step()
	if oldCaller && step.Newer() > redo.Format {
		return &chordv1.DataFormatResponse{Format: uint32(step.Format()), Stage: dataformat.Active.String()}, nil
	}
	response := &chordv1.DataFormatResponse{Format: uint32(step.Format()), Stage: step.Stage().String(), WaitingFor: f.format.Laggards()}
	if format, ok := f.format.(dataformat.SizeSwitch); ok {
		response.Refusal = format.Refusal()
	}
	return response, nil
}

// admitRing refuses an RPC from another cluster, or from a server whose data format does not suit this ring.
func (s *Server) admitRing(ctx context.Context, method string) error {
	err := self.Admit(ctx, s.local)
	if !s.fromServer(ctx) {
		return err
	}
	if err != nil {
		if addr := s.callerAddr(ctx); addr != "" && s.otherRing != nil {
			s.otherRing(wire.Clip(addr))
		}
		return err
	}
	if err := self.AdmitRelease(ctx, s.local); err != nil {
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
	local  *self.Local
	format int // see self.CallerFormat
}

// RecvMsg implements grpc.ServerStream.
func (s oldServerStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	return self.AdmitFormat(s.local, s.format)
}
