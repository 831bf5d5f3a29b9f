package link

import (
	"context"
	"time"

	"google.golang.org/grpc"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Link is the way to a process. The first calls make its connections, which are watched while there are calls that are
// gathered.
type Link struct {
	*grpc.ClientConn
	addr     string
	liveness *liveness
	frames   *Frames // nil: all goes by gRPC
}

// Dial returns the link to whoever listens at addr. ask asks that process something which it can answer at once; if
// nothing comes from it within that time, it stands still. ask nil: it is asked who it is. frames nil: everything goes
// over the connection that opts make.
func Dial(addr string, within time.Duration, ask func(ctx context.Context) error, frames *Frames, opts ...grpc.DialOption) (*Link, error) {
	l := &Link{addr: addr, liveness: &liveness{within: within, ask: ask}, frames: frames}
	var err error
	if l.ClientConn, err = NewConn(addr, append([]grpc.DialOption{grpc.WithContextDialer(l.liveness.connect)}, opts...)...); err != nil {
		return nil, err
	}
	if ask == nil {
		l.liveness.ask = func(ctx context.Context) error {
			_, err := Greeting(ctx, addr, l)
			return err
		}
	}
	return l, nil
}

// Ops gathers the client operations that go to the process. observe, which may be nil, is told how many calls go out in
// each message.
func (l *Link) Ops(observe func(calls int)) *KVBatcher {
	return batcherFor[wire.OpCall, wire.OpReply](l, chordv1.KVService_Batch_FullMethodName, observe)
}

// Records gathers the reads and writes of records that go to the process. observe is as with Ops.
func (l *Link) Records(observe func(calls int)) *ReplicaBatcher {
	return batcherFor[wire.ReplicaCall, wire.ReplicaReply](l, chordv1.ReplicaService_Batch_FullMethodName, observe)
}

func batcherFor[C, R any, CP interface {
	wire.Item[C]
	batchCall
}, RP wire.Item[R]](l *Link, method string, observe func(calls int)) *batcher[CP, RP] {
	g := newBatcher(l.addr, l.liveness, func(ctx context.Context) (batchStream[CP, RP], error) {
		stream, err := l.stream(ctx, method)
		if err != nil {
			return nil, err
		}
		return &messages[C, R, CP, RP]{streamTo: newStreamTo(stream.Context()), ClientStream: stream, observe: observe}, nil
	})
	g.emptyCall = func() CP { return new(C) }
	return g
}

type (
	// KVBatcher makes the client operations of one process.
	KVBatcher = batcher[*wire.OpCall, *wire.OpReply]
	// ReplicaBatcher makes the reads and writes of the records of one process.
	ReplicaBatcher = batcher[*wire.ReplicaCall, *wire.ReplicaReply]
)
