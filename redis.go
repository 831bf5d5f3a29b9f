package chord

import (
	"context"
	"net"
)

// DialRedis opens a connection that speaks the Redis protocol, which gives a Go program hashes, lists, sets, sorted
// sets, streams, scripts and pub/sub. It has the signature of a dialer of go-redis, and ignores the network and the
// address:
//
//	rdb := redis.NewClient(&redis.Options{Dialer: client.DialRedis, MaxRetries: -1, ReadTimeout: 6 * time.Second})
//
// The connection has the client's permissions, and needs neither a password nor a Redis port. A [Ring] connects to its
// own server, without the network. Any other client connects to a server that responds, so a new connection survives
// the failure of a server.
//
// A Redis command has no request ID. If its connection breaks, the command may or may not have been applied, and a
// retry by the Redis client can apply it twice. MaxRetries: -1 turns those retries off.
func (c *Client) DialRedis(ctx context.Context, _, _ string) (net.Conn, error) {
	conn, err := c.ring.DialRedis(ctx)
	return conn, classify(err)
}
