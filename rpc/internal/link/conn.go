package link

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/chordkv/chord/internal/base/network"
)

// NewConn returns a gRPC connection to addr, which may be any host:port. It connects on first use. Every connection
// attempt resolves the host name again and tries all its addresses, so the connection follows a server that has moved.
// While DNS is slow or down, the last known addresses serve.
// Unless opts say otherwise, it uses plaintext and ignores proxy settings.
func NewConn(addr string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	// gRPC parses a target as a URL. Without a scheme, it would resolve the name itself, at most once every 30 seconds.
	// The passthrough scheme leaves resolving to the dialer, and url.URL escapes special characters such as the % of an
	// IPv6 zone.
	target := url.URL{Scheme: "passthrough", Path: "/" + addr}
	own := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy(), grpc.WithContextDialer(connect),
	}
	return grpc.NewClient(target.String(), append(own, opts...)...)
}

// dialer resolves host names and opens connections.
type dialer struct {
	lookup func(ctx context.Context, host string) ([]net.IPAddr, error)
	dial   func(ctx context.Context, network, addr string) (net.Conn, error)
}

// connect opens every outgoing connection of this package.
func connect(ctx context.Context, addr string) (net.Conn, error) {
	if network.IsGuest(addr) { // the name must not reach DNS
		return nil, network.ErrGuest
	}
	return dialer{lookup: network.Resolve, dial: network.Dial}.connect(ctx, addr)
}

// ReplaceNetwork opens all new connections with dial until restore is called, so that tests can delay or break them.
func ReplaceNetwork(dial func(ctx context.Context, network, addr string) (net.Conn, error)) (restore func()) {
	stack := network.Current()
	stack.Dial = dial
	return network.Replace(stack)
}

// fallbackDelay is how long a connection attempt may be pending before the next address is tried in parallel.
const fallbackDelay = 250 * time.Millisecond

// connect tries all addresses of a host, and returns the first connection that succeeds.
func (d dialer) connect(ctx context.Context, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" {
		return d.dial(ctx, "tcp", addr) // dial applies the default host, or reports the malformed address
	}
	ips, err := d.lookup(ctx, host)
	if err != nil {
		return nil, err
	}
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip.String(), port)
	}
	conn, _, errs := connectFirst(ctx, addrs, func(ctx context.Context, addr string) (net.Conn, error) { return d.dial(ctx, "tcp", addr) })
	return conn, cmp.Or(errs...)
}

// connectFirst returns the first connection that succeeds and its address, or else all errors, the earliest first. The
// attempts overlap, because an address that does not respond would use up the timeout.
func connectFirst(ctx context.Context, addrs []string, dial func(context.Context, string) (net.Conn, error)) (_ net.Conn, at string, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type attempt struct {
		conn net.Conn
		addr string
		err  error
	}
	ended, over := make(chan attempt), make(chan struct{})
	defer close(over)
	try := func(addr string) {
		conn, err := dial(ctx, addr)
		select {
		case ended <- attempt{conn, addr, err}:
		case <-over:
			if err == nil {
				_ = conn.Close() // another attempt succeeded first
			}
		}
	}
	// The interval is short enough for every address to be tried within connectTimeout.
	next := time.NewTicker(min(fallbackDelay, connectTimeout/2/time.Duration(len(addrs)+1)))
	defer next.Stop()
	for tried := 0; len(errs) < len(addrs); {
		if tried < len(addrs) {
			go try(addrs[tried])
			tried++
		}
		select {
		case a := <-ended:
			if a.err == nil {
				return a.conn, a.addr, nil
			}
			errs = append(errs, a.err)
		case <-next.C:
		}
	}
	return nil, "", errs
}
