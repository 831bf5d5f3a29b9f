package tunnel

import chordv1 "github.com/chordkv/chord/proto/chord/v1"

// Stream carries the bytes of a tunnel.
type Stream struct {
	send func(data []byte) error
	recv func() (data []byte, err error)
}

// messages is either end of a gRPC stream.
type messages[M any] interface {
	Send(M) error
	Recv() (M, error)
}

// Redis returns the Stream over either end of RedisService.Connect.
func Redis(s messages[*chordv1.RedisData]) Stream {
	return streamOf(s, func(data []byte) *chordv1.RedisData { return &chordv1.RedisData{Data: data} })
}

// Bridge returns the Stream over either end of BridgeService.Connect.
func Bridge(s messages[*chordv1.BridgeData]) Stream {
	return streamOf(s, func(data []byte) *chordv1.BridgeData { return &chordv1.BridgeData{Data: data} })
}

// Relay returns the Stream over either end of RelayService.Dial or RelayService.Accept.
func Relay(s messages[*chordv1.RelayData]) Stream {
	return streamOf(s, func(data []byte) *chordv1.RelayData { return &chordv1.RelayData{Data: data} })
}

func streamOf[M interface{ GetData() []byte }](s messages[M], wrap func([]byte) M) Stream {
	return Stream{
		send: func(data []byte) error { return s.Send(wrap(data)) },
		recv: func() ([]byte, error) {
			m, err := s.Recv()
			return m.GetData(), err
		},
	}
}
