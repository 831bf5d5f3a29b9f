package client

import (
	"context"
	"math"
	"net"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/relay"
)

// connect opens a connection to a server. One to a guest passes through another server of the pool.
func (p *serverPool) connect(ctx context.Context, addr string) (net.Conn, error) {
	if !network.IsGuest(addr) {
		return p.aliases.Connect(ctx, addr)
	}
	gateways := func() (addrs []string) {
		for _, s := range p.some(math.MaxInt) {
			addrs = append(addrs, s.addr)
		}
		return addrs
	}
	return relay.ClientDialer(gateways, p.dial...)(ctx, addr)
}

// newConn is like link.NewConn, but also reaches guests and aliases. A dialer among the options takes precedence.
func (p *serverPool) newConn(addr string, opts []grpc.DialOption) (*grpc.ClientConn, error) {
	return link.NewConn(addr, append([]grpc.DialOption{grpc.WithContextDialer(p.connect)}, opts...)...)
}
