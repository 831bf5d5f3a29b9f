package client

import (
	"context"
	"errors"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/node"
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

var errWrongServer = errors.New("the name leads to another server")

// checkName returns errWrongServer if addr is an advertised name, and conn leads to a server that advertises another
// address. It is for streams that the wrong server would accept.
func checkName(ctx context.Context, addr string, conn *grpc.ClientConn) error {
	if network.NameOf(addr) == "" {
		return nil
	}
	hello, err := link.Greeting(ctx, addr, conn)
	if actual := hello.GetSelf().GetAddr(); err == nil && actual != addr {
		return errlike.New(errWrongServer, "%w", wire.Unreachable(addr, "the name leads to the server "+actual, false))
	}
	return err
}

// reachedWrongServer reports whether a stream has failed with err because conn does not lead to the server at addr.
func (c *Client) reachedWrongServer(ctx context.Context, addr string, conn *grpc.ClientConn, err error) bool {
	if errors.Is(err, node.ErrNotOwner) { // the right server also says so, after a failover
		ctx, cancel := context.WithTimeout(ctx, c.cfg.AttemptTimeout)
		defer cancel()
		err = checkName(ctx, addr, conn)
	}
	return errors.Is(err, errWrongServer) || errors.Is(err, wire.ErrWrongCluster)
}

// recheck makes the links to the given servers check who answers.
func (c *Client) recheck(addrs []string) {
	for _, addr := range addrs {
		if s := c.servers.get(addr); s != nil {
			s.conn.Recheck()
		}
	}
}
