package link

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract/lateness"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Link holds the connections to one server. They are opened on first use, and monitored while batched calls wait.
type Link struct {
	*grpc.ClientConn
	addr     string
	name     string // the host in addr, or "" if that is an IP address
	liveness *liveness
	frames   *Frames      // nil if all traffic uses gRPC
	sparing  *atomic.Bool // see SpareConnections; may be nil

	recheckInstead func() // see RecheckWith
	onSlowTransfer func()

	rechecking    atomic.Bool
	takesDeltas   atomic.Bool
	takesParts    atomic.Bool
	maxValueBytes atomic.Uint32

	programs, replies transfers // limit the large programs and replies in flight
}

// Dial returns a link to the server at addr. ask sends a probe that the server can answer immediately, or a Hello if
// ask is nil. A server that sends nothing within the given time is considered stalled. If frames is nil, all traffic
// uses the gRPC connection that opts configure.
func Dial(addr string, within time.Duration, ask func(ctx context.Context) error, frames *Frames, opts ...grpc.DialOption) (*Link, error) {
	l := &Link{addr: addr, name: network.NameOf(addr), frames: frames}
	l.liveness = &liveness{addr: addr, lateness: lateness.Unmeasured{}, within: within, ask: ask}
	l.programs, l.replies = make(transfers, maxTransfers), make(transfers, maxTransfers)
	l.onSlowTransfer = func() {}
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

// OnSlowTransfer makes the link call f repeatedly during a slow transfer. Call it before the first call. f must not
// block.
func (l *Link) OnSlowTransfer(f func()) { l.onSlowTransfer = f }

// SetLateness makes the link wait longer for a silent server while either side runs late. Call it before the first call.
func (l *Link) SetLateness(s lateness.Signal) { l.liveness.lateness = s }

// TakesParts reports whether the server accepted wire.ReplicaCall.Parts when a stream was last opened. If it has been
// replaced by an older release since then, it rejects such a call.
func (l *Link) TakesParts() bool { return l.takesParts.Load() }

// TakesDeltas is like TakesParts, for records with node.Record.Delta.
func (l *Link) TakesDeltas() bool { return l.takesDeltas.Load() }

// MaxValueBytes returns the server's Config.MaxValueBytes from when a stream was last opened, or 0 if it is unknown.
func (l *Link) MaxValueBytes() int { return int(l.maxValueBytes.Load()) }

// Ops returns a batcher of client operations. If sizes is not nil, it receives the number of calls in each message.
func (l *Link) Ops(sizes prometheus.Observer) *KVBatcher {
	return batcherOf[wire.OpCall, wire.OpReply](l, sizes, chordv1.KVService_Batch_FullMethodName)
}

// ErrMessageTooLarge is the error of the calls on a stream on which a message has exceeded a limit.
var ErrMessageTooLarge = errors.New("the message is too large")

// OpsOverGRPC is like Ops, but needs no further connection. A reply of more than longest bytes breaks the stream as soon
// as it begins to arrive.
func (l *Link) OpsOverGRPC(longest int) *KVBatcher {
	return batcherFor[wire.OpCall, wire.OpReply](l, nil, func(ctx context.Context) (grpc.ClientStream, error) {
		return chordv1.NewKVServiceClient(l).Batch(ctx, grpc.MaxCallRecvMsgSize(longest))
	})
}

// Records returns a batcher of record reads and writes. sizes is as for Ops.
func (l *Link) Records(sizes prometheus.Observer) *ReplicaBatcher {
	return batcherOf[wire.ReplicaCall, wire.ReplicaReply](l, sizes, chordv1.ReplicaService_Batch_FullMethodName)
}

func batcherFor[C, R any, CP interface {
	wire.Item[C]
	batchCall
}, RP wire.Item[R]](l *Link, sizes prometheus.Observer, open func(context.Context) (grpc.ClientStream, error)) *batcher[CP, RP] {
	var b *batcher[CP, RP]
	b = newBatcher(l.addr, l.liveness, func(ctx context.Context) (batchStream[CP, RP], error) {
		stream, err := open(ctx)
		if err != nil {
			return nil, err
		}
		if framed, ok := stream.(*framesStream); ok {
			framed.OnProgress = func(message uint64) {
				b.progressed(message)
				l.onSlowTransfer()
			}
		}
		return &messages[C, R, CP, RP]{ClientStream: stream, sizes: sizes}, nil
	})
	b.emptyCall = func() CP { return new(C) }
	b.detach = func(reply RP) RP {
		own := new(R)
		*own, *reply = *reply, *own
		return own
	}
	return b
}

type (
	// KVBatcher batches the client operations sent to one server.
	KVBatcher = batcher[*wire.OpCall, *wire.OpReply]
	// ReplicaBatcher batches the record reads and writes sent to one server.
	ReplicaBatcher = batcher[*wire.ReplicaCall, *wire.ReplicaReply]
)
