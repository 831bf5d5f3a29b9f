package server

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// processKey is the metadata key by which an operator's RPC names its intended server. The address is not enough,
// because it can lead to different servers from different networks or at different times.
const processKey = "chord-process"

// ForProcess returns a context that restricts AdminService RPCs to the server with the given ID, as reported in its
// StatusResponse and Hello. Any other server refuses them with ErrWrongProcess.
func ForProcess(ctx context.Context, process []byte) context.Context {
	return metadata.AppendToOutgoingContext(ctx, processKey, hex.EncodeToString(process))
}

// checkTarget refuses an RPC that is intended for a different server.
func (s *Server) checkTarget(ctx context.Context) error {
	l := s.local
	for _, process := range metadata.ValueFromIncomingContext(ctx, processKey) {
		if own := l.Identity.String(); process != own {
			return fmt.Errorf("%w: this is server %s at %s, but the request is for server %s", wire.ErrWrongProcess, own, l.Addr, process)
		}
	}
	return nil
}

// withCheck returns a copy of service whose handlers run check first. An interceptor would not do, because the service
// may be registered on a gRPC server that this package has not configured.
func withCheck(service grpc.ServiceDesc, check func(ctx context.Context) error) *grpc.ServiceDesc {
	service.Methods, service.Streams = slices.Clone(service.Methods), slices.Clone(service.Streams)
	for i, m := range service.Methods {
		service.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor) (any, error) {
			if err := check(ctx); err != nil {
				return nil, wire.ErrorToStatus(err)
			}
			return m.Handler(srv, ctx, decode, interceptor)
		}
	}
	for i, m := range service.Streams {
		service.Streams[i].Handler = func(srv any, stream grpc.ServerStream) error {
			if err := check(stream.Context()); err != nil {
				return wire.ErrorToStatus(err)
			}
			return m.Handler(srv, stream)
		}
	}
	return &service
}
