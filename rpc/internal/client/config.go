package client

import (
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/rpc/access"
)

// ClientConfig configures a Client. Start from DefaultClientConfig.
type ClientConfig struct {
	// Servers are the addresses (host:port) of servers in the ring. One reachable server is enough, because the client
	// discovers the others. In a ring with node.Config.WorkOffline, the first server that works gets all operations.
	Servers []string

	// Timeout limits an operation including all its retries. It also limits each lookup or read within a scan.
	Timeout time.Duration
	// AttemptTimeout limits one attempt of an operation that can be retried, so that a hung server does not use up
	// Timeout. An attempt continues, within Timeout, while its data is crossing a slow link, while a write waits
	// behind a backlog that is moving, or while this program has hundreds of operations in progress and is short of CPU.
	AttemptTimeout time.Duration

	// WaitClosed is how long an operation waits for a key that has lost quorum to become available again. This wait
	// does not count toward Timeout.
	//
	// If WaitClosed is zero, the operation waits until Timeout expires. If it is negative, the operation fails
	// immediately, with an error that names the missing servers. In a ring with node.Config.WorkOffline, gets
	// and plain writes wait until Timeout even then, because their peer is about to serve them by itself.
	WaitClosed time.Duration

	// OnOffline, if not nil, is called with a peer's address for each result and each page of a scan that the peer has
	// served without a quorum; see node.Result.Offline. It may be called concurrently.
	OnOffline func(addr string)

	BackoffMin time.Duration // upper bound of the first backoff between attempts; it doubles with each retry
	BackoffMax time.Duration // upper bound of every backoff

	// RetryRatio, RetryFloor and RetryBurst configure the retry budget, which keeps a client from multiplying the load
	// on an overloaded ring. The budget is a token bucket of retries. It gains RetryRatio retries per operation and
	// RetryFloor retries per second, up to a maximum of RetryBurst. When the budget is empty, retries wait for it to
	// refill.
	RetryRatio float64
	RetryFloor float64
	RetryBurst int

	MaxArcs    int // number of key ranges whose owners the client caches
	MaxServers int // number of discovered servers that the client remembers, in addition to Servers
	MaxHops    int // number of RPCs after which a lookup gives up

	// Here, if not nil, is a server in the same program. The client passes all operations to this server.
	Here *Here

	// Access holds the credentials for an encrypted ring. If Access is nil, the client uses Here.Access. If neither is
	// set, the client connects without encryption.
	Access *access.Pass

	// DialOptions are appended to the client's own gRPC options, and override them.
	//
	// By default, key operations bypass gRPC and use a faster kind of connection. If DialOptions is not empty, the
	// client uses gRPC for all traffic.
	DialOptions []grpc.DialOption
}

// DefaultClientConfig returns the default configuration for a client of the given servers.
func DefaultClientConfig(servers ...string) ClientConfig {
	return ClientConfig{
		Servers: servers,
		Timeout: 5 * time.Second, AttemptTimeout: 2 * time.Second,
		BackoffMin: 10 * time.Millisecond, BackoffMax: 500 * time.Millisecond,
		RetryRatio: 0.1, RetryFloor: 20, RetryBurst: 1000,
		MaxArcs: 16384, MaxServers: 1024, MaxHops: 64,
	}
}

// Validate returns an error that lists every invalid setting, or nil.
func (c ClientConfig) Validate() error {
	var errs []error
	bad := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if len(c.Servers) == 0 {
		bad("servers must list the host:port of at least one server, but is empty")
	}
	for _, addr := range c.Servers {
		if host, port, err := net.SplitHostPort(addr); err != nil || host == "" || port == "" {
			bad("the server address %q must have the form host:port", addr)
		}
	}
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"timeout", c.Timeout}, {"attempt timeout", c.AttemptTimeout}, {"backoff min", c.BackoffMin}, {"backoff max", c.BackoffMax},
	} {
		if d.d <= 0 {
			bad("%s must be positive, but is %v", d.name, d.d)
		}
	}
	if c.AttemptTimeout > c.Timeout {
		bad("attempt timeout must not exceed the overall timeout (%v), but is %v", c.Timeout, c.AttemptTimeout)
	}
	if c.BackoffMin > c.BackoffMax {
		bad("the minimum backoff must not exceed the maximum backoff (%v), but is %v", c.BackoffMax, c.BackoffMin)
	}
	if !(c.RetryRatio >= 0 && c.RetryRatio <= 1) {
		bad("retry ratio must be between 0 and 1, but is %v", c.RetryRatio)
	}
	if !(c.RetryFloor >= 0 && c.RetryFloor <= maxRetryFloor) {
		bad("retry floor must be between 0 and %d per second, but is %v", maxRetryFloor, c.RetryFloor)
	}
	if c.RetryBurst < 0 {
		bad("retry burst must not be negative, but is %d", c.RetryBurst)
	}
	for _, n := range []struct {
		name string
		n    int
	}{
		{"max arcs", c.MaxArcs}, {"max servers", c.MaxServers}, {"max hops", c.MaxHops},
	} {
		if n.n < 1 {
			bad("%s must be at least 1, but is %d", n.name, n.n)
		}
	}
	return errors.Join(errs...)
}

// maxRetryFloor prevents overflow in the arithmetic of the retry budget.
const maxRetryFloor = 1_000_000
