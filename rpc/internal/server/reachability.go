package server

import (
	"context"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/contract/lateness"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// A server refuses the calls of another server that it cannot call back; see package internal/reach. This applies only
// to callers that send their own address. Clients do not, and neither do servers that would not understand the refusal.

// callerAddr returns the address that the calling server has sent as its own, or "" if its calls are never refused. In
// an encrypted ring, the address is trusted only if the caller has a server's certificate.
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

// admit returns an error if a call, or the next message of a stream, must be refused. from is the result of callerAddr.
func (s *Server) admit(ctx context.Context, from string) error {
	if from == "" {
		return nil
	}
	return s.links.Admit(ctx, from)
}

// admitUnary is like admit for a unary RPC, which may be a probe or a warning of a full link or a late process. If
// this server runs late, the response warns the caller.
func (s *Server) admitUnary(ctx context.Context) error {
	from := s.callerAddr(ctx)
	if from != "" && len(metadata.ValueFromIncomingContext(ctx, self.ProbeKey)) > 0 {
		return s.links.AdmitProbe(from)
	}
	if from != "" && len(metadata.ValueFromIncomingContext(ctx, self.BusyKey)) > 0 {
		s.links.PeerBusy(from)
	}
	if late := metadata.ValueFromIncomingContext(ctx, self.LateKey); from != "" && len(late) > 0 {
		grace, err := time.ParseDuration(late[0])
		if err != nil {
			return wire.BadField(self.LateKey, "not a duration")
		}
		s.links.PeerLate(from, grace)
	}
	if grace := self.LatenessOf(s.local).Grace(""); from != "" && grace >= lateness.MinWarning {
		_ = grpc.SetTrailer(ctx, metadata.Pairs(self.LateKey, grace.String())) // it fails only if the RPC has ended
	}
	return s.admit(ctx, from)
}

// awaitReturn handles a request whose body contains the sender's address, from a server that does not send its address
// as metadata. If that server was down, awaitReturn probes it and waits briefly, so that the request's handler can call
// it back.
func (s *Server) awaitReturn(ctx context.Context, addr string) {
	if s.links != nil && addr != "" && s.callerAddr(ctx) == "" {
		_ = s.links.Admit(ctx, addr) // such a server is never refused
	}
}

// callBack connects to a calling server at its request. It returns nil if the caller is not a server, and an error if
// the attempt has shown nothing.
func (s *Server) callBack(ctx context.Context, caller *chordv1.Process) (*chordv1.CallBack, error) {
	id, addr, err := wire.IdentityFromProto("self", caller)
	if err != nil || s.links == nil {
		return nil, nil
	}
	outcome := new(chordv1.CallBack)
	if from, ok := peer.FromContext(ctx); ok {
		outcome.Source, _, _ = net.SplitHostPort(from.Addr.String())
	}
	err = s.links.CallBack(ctx, addr, id.Process)
	if errors.Is(err, wire.ErrOverloaded) {
		return nil, err
	}
	if err != nil {
		outcome.Error = wire.Clip(err.Error())
	} else {
		outcome.Alias = s.links.Alias(addr)
	}
	return outcome, nil
}
