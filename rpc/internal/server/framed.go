package server

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// framed carries out the streams that come without HTTP/2, like those of gRPC.
type framed struct {
	s       *Server
	callers *callers // whose answers count
	mu      sync.Mutex
	open    map[*frames.Stream]struct{} // nil once the server has stopped
	tasks   sync.WaitGroup
}

func newFramed(s *Server, c *callers) *framed {
	return &framed{s: s, callers: c, open: make(map[*frames.Stream]struct{})}
}

// enter notes a stream that has begun. It reports false if the server has stopped.
func (f *framed) enter(stream *frames.Stream) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.open == nil {
		return false
	}
	f.open[stream] = struct{}{}
	f.tasks.Add(1)
	return true
}

func (f *framed) leave(stream *frames.Stream) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.open, stream)
	f.tasks.Done()
}

// wait returns when all streams have ended. Further ones are refused.
func (f *framed) wait() {
	if f != nil {
		f.tasks.Wait()
	}
}

// stop ends all streams at once.
func (f *framed) stop() {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for stream := range f.open {
		stream.Close()
	}
	f.open = nil
}

// take begins a stream.
func (f *framed) take(stream *frames.Stream) {
	entered := f.enter(stream)
	if !entered {
		stream.Close()
		return
	}
	stream.EnableHeartbeats() // an empty message is an empty batch of replies
	go func() {
		defer f.leave(stream)
		stream.End(f.serve(stream))
	}()
}

func (f *framed) serve(stream *frames.Stream) error {
	ctx, err := f.s.gate.Identify(f.callers.TagConn(stream.Context(), nil), stream.Method)
	defer f.callers.HandleConn(ctx, &stats.ConnEnd{})
	if err != nil {
		return err
	}
	from := identifiedStream{stream, ctx}
	info := &grpc.StreamServerInfo{FullMethod: stream.Method, IsClientStream: true, IsServerStream: true}
	switch stream.Method {
	case chordv1.KVService_Batch_FullMethodName:
		return f.s.stream(kvService{s: f.s}, from, info, func(service any, stream grpc.ServerStream) error {
			return service.(kvService).Batch(&grpc.GenericServerStream[chordv1.OpBatch, chordv1.OpBatchReply]{ServerStream: stream})
		})
	case chordv1.ReplicaService_Batch_FullMethodName:
		return f.s.stream(replicaService{s: f.s}, from, info, func(service any, stream grpc.ServerStream) error {
			return service.(replicaService).Batch(&grpc.GenericServerStream[chordv1.ReplicaBatch, chordv1.ReplicaBatchReply]{ServerStream: stream})
		})
	}
	return wire.ErrorToStatus(wire.Invalid(wire.BadField("method", "%s is available only over HTTP/2", stream.Method)))
}

// identifiedStream is a stream whose context has what is known of the caller.
type identifiedStream struct {
	*frames.Stream
	ctx context.Context
}

// Context implements grpc.ServerStream.
func (s identifiedStream) Context() context.Context { return s.ctx }
