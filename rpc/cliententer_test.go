package rpc_test

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/link"
)

// acceptSilently returns a connection to a server that reads everything and never responds.
func acceptSilently(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, far) }() // until near is closed
	return near, nil
}

// A new client gives a busy server most of its timeout, but reports a wrong address promptly.
func TestClientWaitsForASlowHandshake(t *testing.T) {
	timeout := rpc.DefaultClientConfig().Timeout
	for _, test := range []struct {
		name        string
		fault       func(context.Context) (net.Conn, error)
		lasts       time.Duration
		succeeds    bool
		least, most time.Duration
	}{
		{"busy", acceptSilently, time.Second, true, 2 * time.Second, 3 * time.Second},
		{"hung", acceptSilently, time.Hour, false, timeout * 3 / 4, timeout - 100*time.Millisecond},
		{"refused", func(context.Context) (net.Conn, error) { return nil, errors.New("connection refused") }, time.Hour, false, 0, time.Second},
		{"closed at once", func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			return near, far.Close()
		}, time.Hour, false, 0, time.Second},
		{"dropped", func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, time.Hour, false, 0, 3 * time.Second},
	} {
		for _, mode := range []string{"plaintext", "TLS"} {
			t.Run(test.name+"/"+mode, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					var c *rpc.Client
					began := time.Now()
					t.Cleanup(link.ReplaceNetwork(func(ctx context.Context, network, to string) (net.Conn, error) {
						if time.Since(began) < test.lasts {
							return test.fault(ctx)
						}
						return memory.Dial(ctx, network, to)
					}))
					if mode == "plaintext" {
						c = newClient(t, serve(t, &stub{}, rpc.ServerOptions{}).addr, nil)
					} else {
						c = newClient(t, serveSecure(t, &stub{}).addr, passOf(t, ringKeys, everything))
					}
					_, err := c.Hello(t.Context())
					if took := time.Since(began); (err == nil) != test.succeeds || took < test.least || took > test.most {
						t.Errorf("got %v after %v, want success=%v after %v to %v", err, took, test.succeeds, test.least, test.most)
					}
					if err != nil && !errors.Is(err, node.ErrUnreachable) {
						t.Errorf("got %v, want it to wrap ErrUnreachable", err)
					}
					if _, _ = c.Hello(t.Context()); time.Since(began) >= timeout {
						t.Errorf("two calls in a row took %v, want less than one timeout", time.Since(began))
					}
				})
			})
		}
	}
}
