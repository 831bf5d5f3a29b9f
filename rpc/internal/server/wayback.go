package server

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
)

// A server refuses the calls of a server that it cannot call back; see package internal/reach. Only callers that name
// themselves are refused. Clients do not, and neither do servers that would not understand the refusal.

// callerAddr returns the address by which the calling server has named itself, or "" if its calls are never refused. In
// a secured ring, only a caller with a server's certificate is believed.
func (s *Server) callerAddr(ctx context.Context) string {
	if s.links == nil {
		return ""
	}
	from := metadata.ValueFromIncomingContext(ctx, self.FromKey)
	if len(from) == 0 || gate.IsClient(s.gate.Caller(ctx)) {
		return ""
	}
	return from[0]
}

// admit decides on a call, or on the next message of a stream, from the server that callerAddr has returned.
func (s *Server) admit(ctx context.Context, from string) error {
	if from == "" {
		return nil
	}
	return s.links.Admit(ctx, from)
}

// admitUnary decides on a unary call, which may be a probe.
func (s *Server) admitUnary(ctx context.Context) error {
	from := s.callerAddr(ctx)
	if from != "" && len(metadata.ValueFromIncomingContext(ctx, self.ProbeKey)) > 0 {
		return s.links.AdmitProbe(from)
	}
	return s.admit(ctx, from)
}

// awaitReturn handles a request that shows the sender's address, although the sender does not name itself in its calls.
// If that server was down, awaitReturn probes it and waits briefly, so that the request finds it callable again.
func (s *Server) awaitReturn(ctx context.Context, addr string) {
	if s.links != nil && addr != "" && s.callerAddr(ctx) == "" {
		_ = s.links.Admit(ctx, addr) // such a server is never refused
	}
}
