package link

import (
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// messages is a batchStream over a Batch method.
type messages[C, R any, CP wire.Item[C], RP wire.Item[R]] struct {
	grpc.ClientStream
	sizes prometheus.Observer // may be nil
	out   wire.Batch[C, CP]   // reused, which is safe because SendMsg encodes the message before it returns
	in    wire.Batch[R, RP]   // reused; see batcher.detach
}

func (s *messages[C, R, CP, RP]) send(calls []CP) error {
	if s.sizes != nil {
		s.sizes.Observe(float64(len(calls)))
	}
	s.out.Items = calls
	return s.SendMsg(&s.out)
}

func (s *messages[C, R, CP, RP]) trySend(calls []CP) bool {
	stream, ok := s.ClientStream.(*framesStream)
	if !ok {
		return false
	}
	s.out.Items = calls
	sent := stream.TrySendMsg(&s.out)
	if sent && s.sizes != nil {
		s.sizes.Observe(float64(len(calls)))
	}
	return sent
}

func (s *messages[C, R, CP, RP]) recv() ([]RP, error) {
	s.in.Release()
	err := s.RecvMsg(&s.in)
	return s.in.Items, err
}

func (s *messages[C, R, CP, RP]) server() (h *Hosted) {
	if p, ok := peer.FromContext(s.Context()); ok {
		h, _ = p.AuthInfo.(*Hosted)
	}
	return h
}

func (s *messages[C, R, CP, RP]) framesConn() *countedConn {
	if stream, ok := s.ClientStream.(*framesStream); ok {
		return stream.conn
	}
	return nil
}
