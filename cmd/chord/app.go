package main

import (
	"cmp"
	"context"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/chunk"
)

// client is what the commands ask of a ring.
type client interface {
	Do(ctx context.Context, op node.Op) (node.Result, error)
	Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error
	WatchPrefix(ctx context.Context, prefix []byte, opts rpc.PrefixOptions, fn func(key []byte, r node.Result) error) error
	Hello(ctx context.Context) (rpc.Hello, error)
	Place(ctx context.Context, key []byte) (ring.ID, error)
	Lookup(ctx context.Context, id ring.ID, visit func(rpc.Hop)) (rpc.Trace, error)
	Ring(ctx context.Context, progress func(asked, known int)) ([]rpc.Member, error)
	Observe(ctx context.Context, addr string, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)
	Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions,
		fn func(r node.Record) error) error
	Silent() []string
	Close() error
}

var _ client = (*rpc.Client)(nil)

// app holds everything that a command may use: its streams, its environment, and its connections to the ring. Tests
// fill it with fakes.
type app struct {
	cli.Console
	stdin      io.Reader
	stdinTTY   bool
	readHidden func(ctx context.Context) (string, error) // a line from the terminal on stdin, which does not show it

	dial      func(cfg rpc.ClientConfig) (client, error)
	dialAdmin func(addr string, pass *access.Pass) (operatorClient, io.Closer, error)
	diagnose  func(ctx context.Context, addr string, pass *access.Pass) error // why a chordd may not have answered at an address; nil if unclear

	refreshTimeout time.Duration // for updating a context's server list after a command

	command  string // the name of what is run
	globals  globals
	contexts access.Contexts // of the user

	serverConfig string // chordd's configuration file on this machine; may be empty

	identity   *access.Context // as whom the command speaks to the ring; nil: in plaintext
	choice     connect.Choice  // of the servers and the identity, for its hints
	identified bool            // who is decided
	dialed     []client        // with which the command has entered the ring
	offline    *atomic.Bool    // a peer has answered without a quorum
}

// operatorClient is what a process offers to operators.
type operatorClient interface {
	chordv1.AdminServiceClient
	chordv1.AccessServiceClient
	chordv1.FormatServiceClient
	chordv1.SetAsideServiceClient
	chordv1.LossServiceClient
}

// globals are the flags that every command has.
type globals struct {
	servers     []string
	admin       string
	timeout     time.Duration
	wait        time.Duration // for closed keys
	consistency string
	context     string
	insecure    bool
	db          int // only commands on keys have this flag

	level       node.Level // parsed from consistency
	dbNamed     bool       // db is not the default
	serverNamed bool       // servers are not the default
}

// The ports of a chordd, for addresses that name none.
const (
	defaultPort      = connect.DefaultPort
	defaultAdminPort = "7402"
)

// check completes the global flags and reports what is wrong with them.
func (g *globals) check() error {
	if g.timeout <= 0 {
		return cli.Usagef("--timeout must be positive, but is %v", g.timeout)
	}
	if g.wait < 0 {
		return cli.Usagef("--wait must not be negative, but is %v", g.wait)
	}
	if err := checkDatabaseNumber(g.db); err != nil {
		return err
	}
	level, err := node.ParseLevel(g.consistency)
	if err != nil {
		return cli.Usagef(`--consistency must be "one", "quorum" or "all", but is %q`, g.consistency)
	}
	g.level = level
	if len(g.servers) == 0 {
		return cli.Usagef("--server needs at least one address")
	}
	for i, s := range g.servers {
		if g.servers[i], err = connect.CompleteAddr(s, defaultPort); err != nil {
			return cli.Usagef("--server %q: %v", s, err)
		}
	}
	if g.admin != "" {
		typed := g.admin
		if g.admin, err = connect.CompleteAddr(typed, defaultAdminPort); err != nil {
			return cli.Usagef("--admin %q: %v", typed, err)
		}
	}
	return nil
}

// open connects to the ring. The connection is made when something is asked of it.
func (a *app) open() (client, error) {
	c, err := a.connect()
	if err != nil {
		return nil, err
	}
	return pagingClient{client: c}, nil
}

// openWithLimits connects to the ring and asks a server for its limits. A bulk command calls it to fail early if no
// server responds.
func (a *app) openWithLimits(ctx context.Context) (client, rpc.Hello, error) {
	c, err := a.open()
	if err != nil {
		return nil, rpc.Hello{}, err
	}
	hello, err := c.Hello(ctx)
	if err == nil {
		err = a.checkDatabase(ctx, c)
	}
	if err != nil {
		c.Close()
		return nil, rpc.Hello{}, err
	}
	return c, hello, nil
}

func (a *app) connect() (client, error) {
	if err := a.identify(); err != nil {
		return nil, err
	}
	c, err := a.dialServers(a.globals.servers...)
	if err != nil {
		return nil, cli.Usagef("%v", err)
	}
	a.dialed = append(a.dialed, c)
	return c, nil
}

func (a *app) dialServers(addrs ...string) (client, error) {
	cfg := rpc.DefaultClientConfig(addrs...)
	cfg.Access, cfg.OnOffline = a.pass(), a.noteOffline
	if connect.OnlyGuests(addrs) {
		cfg.DialOptions = append(cfg.DialOptions, rpc.WithRelays(cfg.Access, a.gateways()...))
	}
	cfg.Timeout = a.globals.timeout
	cfg.AttemptTimeout = min(cfg.AttemptTimeout, cfg.Timeout)
	if cfg.WaitClosed = a.globals.wait; cfg.WaitClosed == 0 {
		cfg.WaitClosed = -1
	}
	return a.dial(cfg)
}

// gateways returns the servers through which the command can reach a guest.
func (a *app) gateways() []string { return slices.Concat(a.choice.Gateways, a.globals.servers) }

// withClient runs f with a connection to the ring and within the time of --timeout, and that of --wait.
func (a *app) withClient(ctx context.Context, f func(ctx context.Context, c client) error) error {
	c, err := a.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	limited, cancel := context.WithTimeout(ctx, a.globals.timeout+a.globals.wait)
	defer cancel()
	if err := a.checkDatabase(limited, c); err != nil {
		return err
	}
	return f(limited, pagingClient{c, ctx})
}

// pagingClient splits a large collection into pages when it is put, and frees the blocks or pages of any value that a
// write replaces. Freeing may take longer than the operation's timeout.
type pagingClient struct {
	client
	ctx context.Context // of that; nil: the operation's
}

func (f pagingClient) Do(ctx context.Context, op node.Op) (node.Result, error) {
	op, err := chunk.Spread(ctx, f.client, op)
	if err != nil {
		return node.Result{}, err
	}
	r, err := f.client.Do(ctx, op)
	if err != nil || r.Replaced == nil {
		return r, err
	}
	return chunk.Freed(cmp.Or(f.ctx, ctx), f.client, op, r), nil
}

// progressTo is where a progress bar goes; nil for none.
func (a *app) progressTo() io.Writer {
	if !a.StderrTTY || a.NoProgress || a.Quiet {
		return nil
	}
	return a.Stderr
}

// startProgress draws a bar, unless there is to be none.
func (a *app) startProgress(label, unit string, read func() cli.Gauge) *cli.Progress {
	return cli.StartBar(a.progressTo(), a.Width, label, unit, read)
}
