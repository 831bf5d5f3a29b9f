package server

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// gRPC reads a whole message before any interceptor sees it. The server therefore reads the requests itself, and
// charges a client for the length that precedes each message. plaincharges.go has the budgets.

const (
	// smallRequest is about the memory that gRPC needs for an RPC anyway.
	smallRequest = 16 << 10
	// prefixBytes is the length of the compression flag and the message length that precede a message.
	prefixBytes = 5
)

// transportStream has the methods of gRPC's internal stream type that the server needs to read a message.
type transportStream interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
	WriteStatus(*status.Status) error
}

// transportOf returns the stream of an RPC, or nil if gRPC must read its requests. That is the case for compressed
// requests, whose length says nothing about their memory. They are accepted only in a program that has registered a
// compressor, which chordd does not. Should a new gRPC change its stream type, TestPlainRequestsWaitUnread fails.
func transportOf(ctx context.Context) transportStream {
	t, ok := grpc.ServerTransportStreamFromContext(ctx).(transportStream)
	if !ok || t.RecvCompress() != "" && t.RecvCompress() != encoding.Identity {
		return nil
	}
	return t
}

// chargingServer is a gRPC server whose unary methods charge their requests. Server.stream does that for streams.
type chargingServer struct {
	*grpc.Server
	s *Server
}

// RegisterService implements grpc.ServiceRegistrar.
func (c chargingServer) RegisterService(desc *grpc.ServiceDesc, service any) {
	charged := *desc
	charged.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		charged.Methods[i].Handler = c.s.chargeUnary("/"+desc.ServiceName+"/"+m.MethodName, m.Handler)
	}
	c.Server.RegisterService(&charged, service)
}

// chargeUnary returns a handler whose request stays charged until it returns.
func (s *Server) chargeUnary(method string, handler grpc.MethodHandler) grpc.MethodHandler {
	return func(service any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		t := transportOf(ctx)
		if t == nil {
			return handler(service, ctx, decode, intercept)
		}
		r := &requestReader{s: s, ctx: ctx, transport: t, method: method, single: true}
		defer r.releaseLast()
		refusal := r.begin()
		if r.charge != nil {
			ctx = context.WithValue(ctx, chargeKey{}, r.charge)
		}
		return handler(service, ctx, func(m any) error {
			err := refusal
			if err == nil {
				err = r.read(m)
			}
			if err != nil { // the interceptor will not run
				err = wire.OwnStatus(err)
				s.count.Request(method, status.Code(err))
			}
			return err
		}, intercept)
	}
}

// chargedStream is a client's stream, whose latest request stays charged until the handler asks for the next one.
type chargedStream struct {
	grpc.ServerStream
	requests *requestReader
}

// RecvMsg implements grpc.ServerStream.
func (c chargedStream) RecvMsg(m any) error {
	r := c.requests
	r.releaseLast()
	err := r.begin()
	if err == nil {
		err = r.read(m)
	}
	if r.single || err != nil {
		r.releaseLast()
	}
	if r.release == nil {
		return err
	}
	// A handler stops reading if its client does not read the responses. It may also return without reading again.
	free, stop := r.release, disconnectIfStalled(r.ctx, r.size, transitTimeout, r.charge.scarce)
	release := sync.OnceFunc(func() {
		stop()
		free()
	})
	forget := context.AfterFunc(r.ctx, release)
	r.release = func() {
		forget()
		release()
	}
	return nil
}

// requestReader reads the requests of one RPC.
type requestReader struct {
	s         *Server
	ctx       context.Context
	transport transportStream
	method    string
	single    bool // the method takes exactly one request
	prefix    [prefixBytes]byte
	started   bool // a request has been decoded

	// These fields describe the latest request.
	size    int
	charge  *requestCharge // nil unless the request is charged
	release func()         // likewise
}

func (r *requestReader) releaseLast() {
	if r.release != nil {
		r.release()
		r.charge, r.release = nil, nil
	}
}

// begin waits until the next request has the memory to be read. At the end of a stream of requests, it returns io.EOF.
func (r *requestReader) begin() error {
	if err := r.readPrefix(); err != nil {
		return err
	}
	if r.size <= smallRequest || !gate.IsClient(r.s.gate.Caller(r.ctx)) {
		return nil
	}
	if limit := r.s.requestLimit(r.method); r.size > limit {
		return wire.Invalid(wire.BadField("request", "the message has %d bytes, but the limits for keys and values allow only %d", r.size, limit))
	}
	ceiling := newCallCeiling
	if r.started {
		ceiling = openStreamCeiling
	}
	charge, err := r.s.chargeRequest(r.ctx, r.size, ceiling)
	if err != nil {
		return err
	}
	r.charge, r.release = charge, charge.release
	return nil
}

// receive waits for the bytes of the request that has begun.
func (r *requestReader) receive() (mem.BufferSlice, error) {
	if r.charge != nil {
		defer disconnectIfStalled(r.ctx, r.size, stallTime, r.charge.scarce)()
		defer r.charge.yieldIfSlow()()
	}
	return r.transport.Read(r.size)
}

// read decodes the request that has begun into m.
func (r *requestReader) read(m any) error {
	parts, err := r.receive()
	if err != nil {
		return r.broken(err)
	}
	r.s.traffic.Received(prefixBytes + r.size)
	data := parts.MaterializeToBuffer(wire.Buffers)
	parts.Free() // before the decoder makes a third copy
	err = wire.Decode(data.ReadOnlyData(), m)
	data.Free()
	if err != nil {
		return r.fail(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	r.started = true
	if !r.single {
		return nil
	}
	switch err := r.transport.ReadMessageHeader(r.prefix[:]); {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return r.broken(err)
	}
	return r.fail(codes.Internal, "cardinality violation: received multiple request messages for non-client-streaming RPC")
}

// readPrefix sets the size of the next request.
func (r *requestReader) readPrefix() error {
	switch err := r.transport.ReadMessageHeader(r.prefix[:]); {
	case errors.Is(err, io.EOF) && r.single:
		return r.fail(codes.Internal, "cardinality violation: received no request message from non-client-streaming RPC")
	case errors.Is(err, io.EOF):
		return io.EOF
	case err != nil:
		return r.broken(err)
	}
	size := binary.BigEndian.Uint32(r.prefix[1:])
	if int64(size) > int64(r.s.maxMessage) {
		return r.fail(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", size, r.s.maxMessage)
	}
	if r.prefix[0] != 0 {
		return r.fail(codes.Internal, "grpc: compressed flag set with identity or empty encoding")
	}
	r.size = int(size)
	return nil
}

// fail ends the RPC at once, with the status that gRPC itself would send.
func (r *requestReader) fail(code codes.Code, format string, args ...any) error {
	st := status.Newf(code, format, args...)
	_ = r.transport.WriteStatus(st) // it fails only if the RPC has ended
	return st.Err()
}

// broken ends an RPC whose request has not arrived completely.
func (r *requestReader) broken(err error) error {
	if st, ok := status.FromError(err); ok {
		return r.fail(st.Code(), "%s", st.Message())
	}
	return r.fail(codes.Internal, "read the request: %v", err)
}

// requestLimit returns the size above which a request of a method cannot pass checkSize.
func (s *Server) requestLimit(method string) int {
	const keyAndFields = wire.MaxWireKey + smallRequest
	switch method {
	case chordv1.KVService_Get_FullMethodName, chordv1.KVService_Delete_FullMethodName,
		chordv1.KVService_Watch_FullMethodName, chordv1.KVService_WatchPrefix_FullMethodName:
		return keyAndFields
	case chordv1.KVService_Put_FullMethodName:
		limits, step := self.Limits(s.local)
		return keyAndFields + limits.Shared(step).Value
	}
	return s.maxMessage
}
