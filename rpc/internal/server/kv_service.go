package server

import (
	"context"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// kvService implements KVService.
type kvService struct {
	chordv1.UnimplementedKVServiceServer
	s *Server
}

// execute runs an operation on this server if it is direct, and otherwise on the owner of its key. For valueKey, see
// gate.AllowPart.
func (s *Server) execute(ctx context.Context, by *access.Grant, op node.Op, valueKey []byte, direct bool) (r node.Result, err error) {
	start := s.count.StartOps(1)
	defer func() {
		end := time.Now()
		s.count.EndOp(&op, direct, start, end, err)
		s.track(ctx, by, &op, start, end, err)
	}()
	if len(valueKey) == 0 && readsPage(by, &op) {
		return s.readPage(ctx, by, op)
	}
	if hasManyParts(&op) {
		release, err := s.holdParts(ctx, &op, direct)
		if err != nil {
			return node.Result{}, err
		}
		defer release()
	}
	if err := s.checkOp(by, op, valueKey); err != nil {
		return node.Result{}, err
	}
	p, err := s.process()
	if err != nil {
		return node.Result{}, err
	}
	if deletesPage(by, &op) {
		do := func(ops []node.Op) []node.Answer { return client.DoAll(ctx, p.Do, ops) }
		if err := collection.CheckDelete(do, op.Key); err != nil {
			return node.Result{}, err
		}
	}
	if direct {
		// A draining server still serves a direct operation, because no other server can.
		return p.Serve(ctx, op)
	}
	if s.draining.Load() {
		return node.Result{}, node.ErrNotReady
	}
	return s.doForClient(ctx, p, op)
}

// checkOp rejects an operation that exceeds the size limits, or that the caller is not allowed to perform.
func (s *Server) checkOp(by *access.Grant, op node.Op, valueKey []byte) error {
	if err := s.checkSize(op); err != nil {
		return err
	}
	return gate.AllowPart(by, &op, valueKey)
}

// checkSize enforces the limits for keys and values.
func (s *Server) checkSize(op node.Op) error {
	if limit := s.local.Config.MaxKeyBytes; len(op.Key) == 0 || keyspace.TooLong(op.Key, limit) {
		return wire.Invalid(wire.BadField("key", "the field must have between 1 and %d bytes, but has %d", limit, keyspace.Size(op.Key)))
	}
	limit := s.local.Config.MaxValueBytes
	if len(op.Value) > dataformat.ValueBytes8 { // forwarding it to an old server could break a stream that others share
		limits, step := self.Limits(s.local)
		limit = limits.Shared(step).Value
	}
	switch op.Kind {
	case node.OpTxn:
		return op.CheckTxnSize(limit)
	case node.OpProgram:
		limit = node.MaxProgramBytes
	}
	if n := len(op.Value); n > limit {
		return wire.Invalid(wire.BadField("value", "the field has %d bytes, but the limit is %d", n, limit))
	}
	return nil
}

func (k kvService) Get(ctx context.Context, m *chordv1.GetRequest) (*chordv1.GetResponse, error) {
	op, err := wire.GetFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	r, err := k.s.executeUnary(ctx, op, m.GetDirect())
	if err != nil {
		return nil, err
	}
	return wire.GetToProto(r, m.GetDirect()), nil
}

func (k kvService) Put(ctx context.Context, m *chordv1.PutRequest) (*chordv1.PutResponse, error) {
	op, err := wire.PutFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	r, err := k.s.executeUnary(ctx, op, m.GetDirect())
	if err != nil {
		return nil, err
	}
	return wire.PutToProto(r, m.GetDirect()), nil
}

func (k kvService) Change(ctx context.Context, m *chordv1.ChangeRequest) (*chordv1.ChangeResponse, error) {
	op, err := wire.ChangeFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	return k.s.change(ctx, op, m.GetDirect(), m.GetDirect())
}

// change executes the operation of a ChangeRequest. If ownerKnown is true, the response does not name the owner.
func (s *Server) change(ctx context.Context, op node.Op, direct, ownerKnown bool) (*chordv1.ChangeResponse, error) {
	r, err := s.executeUnary(ctx, op, direct)
	if err != nil {
		return nil, err
	}
	ticket, err := s.largeReplies.hold(ctx, &op, &r)
	if err != nil {
		return nil, err
	}
	m := wire.ChangeToProto(r, ownerKnown)
	m.Ticket = ticket
	return m, nil
}

func (k kvService) Delete(ctx context.Context, m *chordv1.DeleteRequest) (*chordv1.DeleteResponse, error) {
	op, err := wire.DeleteFromProto(m)
	if err != nil {
		return nil, wire.Invalid(err)
	}
	r, err := k.s.executeUnary(ctx, op, m.GetDirect())
	if err != nil {
		return nil, err
	}
	return wire.DeleteToProto(r, m.GetDirect()), nil
}

// WatchPrefix implements KVService. A draining server still accepts it, because no other server can report what this
// server stores.
func (k kvService) WatchPrefix(m *chordv1.WatchPrefixRequest, stream chordv1.KVService_WatchPrefixServer) error {
	if n, limit := len(m.GetPrefix()), k.s.local.Config.MaxKeyBytes; n > limit {
		return wire.Invalid(wire.BadField("prefix", "the field has %d bytes, but the limit is %d", n, limit))
	}
	by := k.s.gate.Caller(stream.Context())
	if err := by.AllowRead(m.GetPrefix()); err != nil {
		return err
	}
	_, end, err := k.s.accounts.open(by, forPrefix)
	if err != nil {
		return err
	}
	defer end()
	return k.s.watch(stream, func(ctx context.Context, p Processor) error {
		cluster, _ := k.s.local.Cluster()
		return p.WatchPrefix(ctx, m.GetPrefix(), func(told node.Stored) error { return stream.Send(wire.StoredToProto(told, cluster)) })
	})
}

// watch runs a stream until the caller ends it, run returns, or the server stops.
func (s *Server) watch(stream grpc.ServerStream, run func(ctx context.Context, p Processor) error) error {
	if err := s.watches.open(); err != nil {
		return err
	}
	defer s.watches.close()
	p, err := s.process()
	if err != nil {
		return err
	}
	if !p.Ready() {
		return node.ErrNotReady
	}
	if err := stream.SendHeader(nil); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	defer context.AfterFunc(s.running, cancel)()
	err = run(ctx, p)
	if ctx.Err() != nil && stream.Context().Err() == nil {
		return node.ErrNotReady // the server is stopping
	}
	return err
}
