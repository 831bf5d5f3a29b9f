package link

import (
	"context"
	"time"

	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Connection settings. Callers and servers share those on which both ends must agree.
const (
	// While RPCs or streams are open, a peer that has been silent for keepaliveTime is pinged. If it stays silent, the
	// connection is closed and its RPCs fail. Batched calls fail sooner: see stall.go.
	keepaliveTime    = 10 * time.Second // the minimum that gRPC allows
	keepaliveTimeout = 4 * time.Second

	// A connection attempt takes at most connectTimeout, but see WithGrace. The backoff between attempts grows from
	// minReconnect to maxReconnect. During the backoff, calls fail immediately.
	connectTimeout = 2 * time.Second
	minReconnect   = 100 * time.Millisecond
	maxReconnect   = time.Second

	// The flow-control windows are fixed, because gRPC's adaptive windows send a ping with almost every message.
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	minWindow    = 64 << 10 // the minimum that gRPC allows; for a server with little memory

	maxHeaderBytes = 16 << 10

	maxConnIdle     = 15 * time.Minute
	probeIdleClient = time.Minute // a client that is silent for this long is pinged, in case it has vanished
)

// ReadBuffer is the size of the read buffer that gRPC keeps for each connection, even an idle one. Larger reads bypass
// the buffer.
const ReadBuffer = 4 << 10

// PeerAgent is the user agent with which servers identify themselves to each other. gRPC appends its own version.
const PeerAgent = "chord-process"

// GuestAwareAgent is the PeerAgent of the releases that can call guests.
const GuestAwareAgent = PeerAgent + "/2"

// DialOptions returns the options for an outgoing connection. The connection detects a dead peer with keepalives, and
// reconnects soon after the peer recovers.
func DialOptions(maxMessage int) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithDisableServiceConfig(),
		reconnect(maxReconnect, connectTimeout),
		grpc.WithReadBufferSize(ReadBuffer),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.WithStaticStreamWindowSize(streamWindow),
		grpc.WithStaticConnWindowSize(connWindow),
		grpc.WithMaxHeaderListSize(maxHeaderBytes),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage), grpc.ForceCodecV2(wire.Codec{})),
	}
}

// ReconnectQuickly overrides DialOptions, so that the wait between two attempts to connect does not grow.
func ReconnectQuickly() grpc.DialOption { return reconnect(minReconnect, connectTimeout) }

// WithGrace overrides DialOptions for Dial. It leaves connectTimeout and keepaliveTimeout to the link, which counts only the
// peer's silence and adds the grace. It must not be combined with a dialer other than Link.OpenWatched.
func WithGrace() []grpc.DialOption {
	return []grpc.DialOption{
		reconnect(maxReconnect, MaxAttemptTime),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout + lateness.CrowdGrace + lateness.MaxGrace}),
	}
}

func reconnect(maxDelay, timeout time.Duration) grpc.DialOption {
	return grpc.WithConnectParams(grpc.ConnectParams{
		Backoff:           grpcbackoff.Config{BaseDelay: minReconnect, Multiplier: 1.6, Jitter: 0.2, MaxDelay: maxDelay},
		MinConnectTimeout: timeout,
	})
}

// AcceptOptions returns the server options that match DialOptions. memory is the server's budget for client requests in
// bytes, and determines the flow-control windows.
func AcceptOptions(maxMessage int, memory int64) []grpc.ServerOption {
	window := int32(AcceptedWindow(memory))
	return []grpc.ServerOption{
		grpc.ReadBufferSize(ReadBuffer),
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage), grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(4 * window),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveTime / 2, PermitWithoutStream: true}),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: maxConnIdle, Time: probeIdleClient, Timeout: keepaliveTimeout,
		}),
	}
}

// AcceptedWindow returns the bytes that a caller may send on each stream before the server reads them. memory is as for
// AcceptOptions.
func AcceptedWindow(memory int64) int { return int(min(max(memory/32, minWindow), streamWindow)) }

// Invoke makes a unary RPC to the server at addr, and converts a gRPC error with wire.ErrorFromStatus.
func Invoke[Q, A any](
	ctx context.Context, addr string, method func(context.Context, Q, ...grpc.CallOption) (A, error), request Q,
) (A, error) {
	var to peer.Peer // gRPC fills this in when the RPC obtains a connection, so if it stays empty, nothing was sent
	answer, err := method(ctx, request, grpc.Peer(&to))
	if err != nil {
		return answer, wire.ErrorFromStatus(ctx, addr, err, to.Addr != nil)
	}
	return answer, nil
}
