package client

import (
	"context"
	"math"
	"net"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/relay"
)

// dialGuest connects to a peer that accepts no connections through another server of the pool. It connects to any other
// address directly.
func (p *serverPool) dialGuest(ctx context.Context, addr string) (net.Conn, error) {
	gateways := func() (addrs []string) {
		for _, s := range p.some(math.MaxInt) {
			addrs = append(addrs, s.addr)
		}
		return addrs
	}
	return relay.ClientDialer(gateways, p.dial...)(ctx, addr)
}

// newConn is like link.NewConn, but also reaches guests. A dialer among the options takes precedence.
func (p *serverPool) newConn(addr string, opts []grpc.DialOption) (*grpc.ClientConn, error) {
	return link.NewConn(addr, append([]grpc.DialOption{grpc.WithContextDialer(p.dialGuest)}, opts...)...)
}
