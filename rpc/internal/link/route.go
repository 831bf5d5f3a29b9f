package link

import (
	"context"
	"net"
)

// Connect opens a plain connection to addr.
func Connect(ctx context.Context, addr string) (net.Conn, error) { return connect(ctx, addr) }

// DialWith makes the link open all its connections with dial. Call it before the first call.
func (l *Link) DialWith(dial func(ctx context.Context, addr string) (net.Conn, error)) {
	l.liveness.dial = dial
}

// Open opens another connection to the peer. Its traffic counts in Received, and Discard closes it.
func (l *Link) Open(ctx context.Context) (net.Conn, error) {
	conn, err := l.liveness.connectFor(WithBulk(ctx), l.addr, keepaliveTimeout)
	if err != nil {
		return nil, err
	}
	return conn, nil
}

// OpenWatched is like Open, for a gRPC connection with the options of WithGrace. The link times its handshake and its
// pings, as it does for its own.
func (l *Link) OpenWatched(ctx context.Context) (net.Conn, error) {
	return l.liveness.connect(WithBulk(ctx), l.addr)
}

type bulkKey struct{}

// WithBulk tells a dial function that the connection may carry much data. A function that multiplexes connections must
// keep it apart from the others, whose pings would otherwise wait behind that data.
func WithBulk(ctx context.Context) context.Context { return context.WithValue(ctx, bulkKey{}, true) }

// IsBulk reports whether ctx comes from WithBulk.
func IsBulk(ctx context.Context) bool { return ctx.Value(bulkKey{}) != nil }

// Received returns a number that grows whenever the peer sends something.
func (l *Link) Received() int64 { return l.liveness.reads.Load() }

// Discard resets all open connections.
func (l *Link) Discard() { l.liveness.closeAll() }

// Reset closes a connection and drops the data that the peer has not acknowledged. After an ordinary Close, the kernel
// would retransmit that data for minutes, and a write could arrive long after its sender has given up.
func Reset(conn net.Conn) {
	if tcp, ok := conn.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // it fails only if the connection is closed already
	}
	_ = conn.Close()
}
