package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/tunnel"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// connectTimeout is how long DialRedis waits for one server before it tries another.
const connectTimeout = 2 * time.Second

var errNoRedis = fmt.Errorf("%w: the server does not carry Redis connections, probably because it runs an earlier release", node.ErrInvalid)

// DialRedis opens a Redis connection to a server of the ring, through the port that the client already uses and with
// the client's permissions. It prefers the configured servers, and skips those that do not respond. ctx applies only
// to connecting. Closing the client ends the connection.
func (c *Client) DialRedis(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	report, began := &OpError{Op: "open a Redis connection"}, time.Now()
	if _, err := c.Hello(ctx); err != nil { // it also discovers the other servers
		return nil, err
	}
	var tried []string
	for retries := 0; ; {
		addr := c.servers.pick(tried).addr
		if slices.Contains(tried, addr) {
			if errors.Is(report.Err, errNoRedis) {
				return nil, report
			}

			if err := c.backOff(ctx, retries); err != nil {
				return nil, report
			}

			tried = nil
			retries++
		}
		tried = append(tried, addr)
		report.attempt(addr)
		conn, err := c.connectRedis(ctx, addr)
		if err == nil {
			return conn, nil
		}
		if c.ctx.Err() != nil {
			err = wire.ErrClosed
		}
		_, remedy := diagnose(node.OpGet, err)
		report.Err, report.Retryable = err, remedy != giveUp
		report.Elapsed = time.Since(began)
		hopeless := remedy == giveUp && !errors.Is(err, errNoRedis) // another server may support Redis
		if ctx.Err() != nil || hopeless {
			return nil, report
		}
	}
}

// connectRedis opens a Redis connection to one server.
func (c *Client) connectRedis(ctx context.Context, addr string) (net.Conn, error) {
	conn, t := tunnel.New(addr)
	life, end := context.WithCancel(context.Background())
	accepted := make(chan error, 2)
	go func() {
		defer end()
		defer t.Close()
		accepted <- c.listen(life, addr, func(ctx context.Context, cc *grpc.ClientConn) error {
			stream, err := chordv1.NewRedisServiceClient(cc).Connect(ctx)
			if err == nil {
				_, err = stream.Recv()
			}
			switch {
			case status.Code(err) == codes.Unimplemented:
				return fmt.Errorf("%s: %w", addr, errNoRedis)
			case err != nil:
				return wire.ErrorFromStatus(ctx, addr, err, false)
			}
			accepted <- nil
			defer context.AfterFunc(ctx, t.Close)()
			t.Run(tunnel.Redis(stream))
			return nil
		})
	}()
	late := time.NewTimer(connectTimeout)
	defer late.Stop()
	select {
	case err := <-accepted:
		if err != nil {
			return nil, err
		}
		return conn, nil
	case <-late.C:
		end()
		if s := c.servers.get(addr); s != nil {
			s.failed(time.Now())
		}
		return nil, wire.Unreachable(addr, "the server did not accept the connection in time", false)
	case <-ctx.Done():
		end()
		return nil, ctx.Err()
	}
}
