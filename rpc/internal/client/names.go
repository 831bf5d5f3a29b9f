package client

import (
	"context"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/network"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// unresolved returns the host name in addr if the client resolves names itself and knows no IP address for it.
func (c *Client) unresolved(addr string) (host string) {
	host = network.NameOf(addr)
	if ips, _ := network.LastKnown(host); ips != nil || c.cfg.Here != nil || len(c.cfg.DialOptions) > 0 {
		return ""
	}
	return host
}

// awaitName waits for the first lookup of a server's name, which may take longer than one attempt to connect.
func (c *Client) awaitName(ctx context.Context, addr string) error {
	if host := c.unresolved(addr); host != "" {
		if _, err := network.Resolve(ctx, host); err != nil {
			err = wire.Unreachable(addr, err.Error(), false)
			if s := c.servers.get(addr); s != nil {
				c.recordHealth(ctx, s, err)
			}
			return err
		}
	}
	return nil
}

// learnSpare adds a server that the client may need later, perhaps while DNS is down.
func (c *Client) learnSpare(addr string) {
	c.servers.learn(addr)
	if host := c.unresolved(addr); host != "" {
		network.Prefetch(host)
	}
}

// checkName returns an error if addr is an advertised name, and conn leads to a server that advertises another address.
// It is for streams that the wrong server would accept.
func checkName(ctx context.Context, addr string, conn *grpc.ClientConn) error {
	if network.NameOf(addr) == "" {
		return nil
	}
	hello, err := link.Greeting(ctx, addr, conn)
	if actual := hello.GetSelf().GetAddr(); err == nil && actual != addr {
		return wire.Unreachable(addr, "the name leads to the server "+actual, false)
	}
	return err
}

// recheck makes the links to the given servers check who answers.
func (c *Client) recheck(addrs []string) {
	for _, addr := range addrs {
		if s := c.servers.get(addr); s != nil {
			s.conn.Recheck()
		}
	}
}
