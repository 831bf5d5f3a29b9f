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

// processKey is the metadata in which an operator's call names the process that it is meant for: an address may lead
// to another one from here than from there, and later than now.
const processKey = "chord-process"

// ForProcess returns a context that restricts AdminService RPCs to the server with the given ID, as reported in its
// StatusResponse and Hello. Any other server refuses them with ErrWrongProcess. Older versions ignore the restriction,
// so also compare the ID in StatusResponse before changing anything.
func ForProcess(ctx context.Context, process []byte) context.Context {
	return metadata.AppendToOutgoingContext(ctx, processKey, hex.EncodeToString(process))
}

// checkTarget refuses a call that names another process.
func (s *Server) checkTarget(ctx context.Context) error {
	l := s.local
	for _, process := range metadata.ValueFromIncomingContext(ctx, processKey) {
		if own := l.Identity.String(); process != own {
			return fmt.Errorf("%w: this is server %s at %s, but the request is for server %s", wire.ErrWrongProcess, own, l.Addr, process)
		}
	}
	return nil
}

// withCheck returns a service of which every call has to pass check first. It is no interceptor, because the gRPC server
// may be another program's.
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
