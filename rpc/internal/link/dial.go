package link

import (
	"context"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/rpc/internal/wire"
)

// Settings of connections, the same for both ends where that matters.
const (
	// While RPCs or streams are open, a peer that has been silent for keepaliveTime is pinged. If it stays silent, the
	// connection is closed and its RPCs fail. Batched calls fail sooner: see stall.go.
	keepaliveTime    = 10 * time.Second // the least that gRPC allows
	keepaliveTimeout = 4 * time.Second

	// An attempt to connect takes at most connectTimeout; between two there is a wait that grows from minReconnect to
	// maxReconnect, during which calls fail at once.
	connectTimeout = 2 * time.Second
	minReconnect   = 100 * time.Millisecond
	maxReconnect   = time.Second

	// Fixed flow-control windows: gRPC's adaptive ones send a ping with almost every message.
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	minWindow    = 64 << 10 // the least that gRPC allows, of a server that has little memory

	maxHeaderBytes = 16 << 10

	maxConnIdle     = 15 * time.Minute
	probeIdleClient = time.Minute // after which a silent client is pinged, to find those that vanished
)

// PeerAgent is how processes call themselves, in front of what gRPC adds.
const PeerAgent = "chord-process"

// DialOptions are those of a connection that comes back soon after the peer does, and notices when it is gone.
func DialOptions(maxMessage int) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		reconnect(maxReconnect),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithMaxHeaderListSize(maxHeaderBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage), grpc.ForceCodecV2(wire.Codec{})),
	}
}

// ReconnectQuickly overrides DialOptions, so that the wait between two attempts to connect does not grow.
func ReconnectQuickly() grpc.DialOption { return reconnect(minReconnect) }

func reconnect(maxDelay time.Duration) grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           grpcbackoff.Config{BaseDelay: minReconnect, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxDelay},
		MinConnectTimeout: connectTimeout,
	})
}

// AcceptOptions are those of a server at the other end, which has so much memory for the calls of clients.
func AcceptOptions(maxMessage int, memory int64) []grpc.ServerOption {
	window := int32(min(max(memory/8, 4*minWindow), connWindow))
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.StaticStreamWindowSize(window / 4), grpc.StaticConnWindowSize(window),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveTime / 2, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: maxConnIdle, Time: probeIdleClient, Timeout: keepaliveTimeout,
		}),
	}
}

// Invoke makes a unary call to the process at addr and turns its error into one of ours.
func Invoke[Q, A any](
	ctx context.Context, addr string, method func(context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (A, error) {
	var to peer.Peer // set as soon as the call has a connection to go out on
	answer, err := method(ctx, request, grpc.Peer(&to))
	if err != nil {
		return answer, wire.ErrorFromStatus(ctx, addr, err, to.Addr != nil)
	}
	return answer, nil
}
