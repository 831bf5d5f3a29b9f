package chord

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// Config configures an embedded server. The zero Config starts a single in-memory server on 127.0.0.1:7400.
//
// With Token or SecretFile, the server is part of an encrypted ring, which authenticates clients by token. The data
// directory remembers this for later starts. Otherwise there is no encryption or authentication, and anyone who can
// reach a server can read and modify all data. A new unencrypted ring must therefore listen on a loopback address
// unless Insecure is set.
type Config struct {
	// Data is the directory that holds the server's data and identity. It is created if missing. If Data is empty,
	// everything is kept in memory.
	Data string
	// MaxMemory is the number of bytes that an in-memory server may store before it rejects writes. 0 means 40% of the
	// machine's or cgroup's memory, shared by all servers in the program.
	MaxMemory int
	// Join lists the addresses (HOST:PORT) of other servers. One ring member is enough, and the others may start later.
	// The discovery sources dns://NAME, dnssrv://_SERVICE._PROTO.NAME and file://PATH are resolved on every attempt.
	Join []string
	// Expect is the number of servers that must find each other through Join before they create a new ring. With 0, the
	// first server does not wait.
	Expect int

	// Token lets the server join the encrypted ring at Join. Create one with "chordd token". If Data is set, the token
	// is only needed on the first start.
	Token string
	// SecretFile is the path of a file with the secret of a new or existing encrypted ring: 64 hexadecimal digits, as
	// printed by "openssl rand -hex 32". A server that has the secret needs no Token.
	SecretFile string

	// Insecure allows the server to create an unencrypted ring that other machines can reach. It is not needed to join
	// or restart such a ring.
	Insecure bool

	// Listen is the HOST:PORT for other servers and clients. Gossip uses the next port (TCP and UDP), or a free port if
	// that one is taken. By default, the server listens on the local address that it uses to reach the first Join address,
	// on port 7400 or, if that is taken, on a free port.
	Listen string
	// Listener, if set, is used instead of Listen. Close closes it, and so does a Start that fails.
	Listener net.Listener
	// Advertise is the HOST:PORT at which others reach the server, if it differs from the listen address.
	Advertise string
	// Admin is the HOST:PORT for the dashboard, /metrics, /readyz and "chord --admin". Empty disables it.
	Admin string
	// Resp and Memcached are the HOST:PORT addresses for Redis and memcached clients. Empty disables the protocol.
	Resp, Memcached string

	// Replicas is the number of servers that store each key, 3 by default. WriteQuorum and ReadQuorum are the numbers
	// of replicas that must respond, a majority by default. Use the same values on every server.
	Replicas, WriteQuorum, ReadQuorum int
	// Zone is the server's failure domain, such as a rack. The replicas of a key are spread across zones.
	Zone string
	// Leave makes Close hand off all data and leave the ring. Set it for a server that will not come back.
	Leave bool

	// Log receives the server's log. The zero Logger discards it. Use [Slog] to log to a slog.Logger.
	Log zerolog.Logger
	// Metrics, if set, receives the server's metrics, labeled with its address. They are also served on Admin.
	Metrics prometheus.Registerer
}

// Ring is a server embedded in this program. Its [Client] calls the server directly, without a network connection.
type Ring struct {
	*Client
	addr string
	here atomic.Pointer[rpc.Here] // another one after the process had to start over
	stop context.Context
	end  context.CancelFunc
	done chan struct{}
	err  error // once done is closed
}

// Start starts an embedded server and returns once it has joined or created a ring. ctx limits only the startup.
// Without a deadline, Start waits indefinitely for the servers in Join and Expect.
func Start(ctx context.Context, cfg Config) (*Ring, error) {
	own, options, err := cfg.settings(ctx)
	if err != nil {
		return nil, err
	}
	r := newRing(context.Background())
	member := make(chan struct{}, 1)
	options.Ready = func(here *rpc.Here) {
		r.here.Store(here)
		select {
		case member <- struct{}{}:
		default: // it was one before
		}
	}
	var why atomic.Pointer[error]
	options.Outside = func(err error) { why.Store(&err) }
	r.run(func(stop context.Context) error { return host.Run(stop, context.Background(), own, options) })
	select {
	case <-member:
		return r, r.enter()
	case <-r.done:
		return nil, cmp.Or(r.Close(), errLeft)
	case <-ctx.Done():
		err := fmt.Errorf("not a member of the ring yet: %w", context.Cause(ctx))
		if last := why.Load(); last != nil {
			err = fmt.Errorf("%w: %w", err, inGo(*last))
		}
		return nil, errors.Join(err, r.Close())
	}
}

var errLeft = errors.New("an operator removed the server before it had joined the ring")

func newRing(ctx context.Context) *Ring {
	r := &Ring{done: make(chan struct{})}
	r.stop, r.end = context.WithCancel(ctx)
	return r
}

// run lets the process go on until it is closed.
func (r *Ring) run(process func(stop context.Context) error) {
	go func() {
		defer close(r.done)
		r.err = inGo(process(r.stop))
	}()
}

// enter makes the process a client of itself.
func (r *Ring) enter() (err error) {
	r.addr = r.here.Load().Addr
	cfg := rpc.DefaultClientConfig(r.addr)
	cfg.Here = &rpc.Here{
		Addr: r.addr,
		Do:   func(ctx context.Context, op node.Op) (node.Result, error) { return r.here.Load().Do(ctx, op) },
		Dial: func(ctx context.Context) (net.Conn, error) { return r.here.Load().Dial(ctx) },

		Access: r.here.Load().Access,
	}
	r.Client, err = newClient(cfg)
	return err
}

// Addr returns the server's HOST:PORT, for use in Config.Join and [Dial].
func (r *Ring) Addr() string { return r.addr }

// Done returns a channel that is closed when the server has stopped, after Close or a fatal error. Close returns that
// error.
func (r *Ring) Done() <-chan struct{} { return r.done }

// Close stops the server. Unless Config.Leave is set, the server remains a member of the ring and is expected back.
// Notifying the other servers takes about a second. When Close returns, all resources are released, except that one
// goroutine may wait a few more seconds for a gossip probe. Close may be called on the nil Ring that a failed Start
// returns.
func (r *Ring) Close() error {
	if r == nil {
		return nil
	}
	if r.Client != nil {
		_ = r.Client.Close() // its errors are those of connections that end anyway
	}
	r.end()
	<-r.done
	return r.err
}
