package peers

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// maxConns bounds the connections to other processes. It is far more than a process keeps up: ring neighbors, fingers,
// replicas. When they are that many, those without a call are closed at once.
const maxConns = 4096

// Peers sends a server's RPCs to other servers. It connects to an address on first use and closes idle connections.
// Ring maintenance uses unary RPCs. Replica requests and client operations are sent in batches. Peers is safe for
// concurrent use.
type Peers struct {
	local   *self.Local
	metrics *metrics.Metrics
	idle    time.Duration
	secure  []grpc.DialOption // or plaintext
	dial    []grpc.DialOption
	frames  *link.Frames
	lost    func(addr string)
	views   viewCache
	stop    chan struct{}
	tasks   sync.WaitGroup

	mu     sync.Mutex // nothing is dialed or called under it
	closed bool
	byAddr map[string]*remote
}

var _ node.Peers = (*Peers)(nil)

// remote is another process.
type remote struct {
	addr     string
	conn     *link.Link
	replica  *link.ReplicaBatcher
	ops      *link.KVBatcher
	watching sync.WaitGroup
	calls    atomic.Int64 // under way; changes from 0 only under Peers.mu
	lastUsed atomic.Int64 // nanoseconds since 1970
}

// PeersOption configures NewPeers.
type PeersOption func(*Peers)

// WithPeerCredentials sets the transport credentials of outgoing connections. The default is plaintext.
func WithPeerCredentials(creds credentials.TransportCredentials) PeersOption {
	return func(p *Peers) { p.secure, p.frames = []grpc.DialOption{grpc.WithTransportCredentials(creds)}, nil }
}

// WithPeerAccess connects to the servers of an encrypted ring with the given certificates.
func WithPeerAccess(c *access.Certificates) PeersOption {
	return func(p *Peers) {
		p.secure, p.frames = link.ProcessOptions(c), link.ProcessFrames(c, wire.MessageLimit(p.local.Config))
	}
}

// WithPeerMetrics counts the traffic of outgoing connections in m.
func WithPeerMetrics(m *metrics.Metrics) PeersOption {
	return func(p *Peers) { p.metrics = m }
}

// WithIdleTimeout sets how long an unused connection stays open. The default is one minute.
func WithIdleTimeout(d time.Duration) PeersOption {
	return func(p *Peers) { p.idle = d }
}

// WithConnectionLost calls lost when a connection to another server breaks. A connection that is closed for being idle
// does not count. lost must not block.
func WithConnectionLost(lost func(addr string)) PeersOption {
	return func(p *Peers) { p.lost = lost }
}

// NewPeers returns a Peers with no connections yet. The caller must close it.
func NewPeers(local *self.Local, opts ...PeersOption) *Peers {
	longest := wire.MessageLimit(local.Config)
	p := &Peers{
		local: local, secure: link.WithPass(nil), frames: link.FramesWith(nil, longest), idle: time.Minute,
		stop: make(chan struct{}), byAddr: make(map[string]*remote),
	}
	for _, opt := range opts {
		opt(p)
	}
	p.dial = slices.Concat(link.DialOptions(longest), p.secure, self.MarkOf(local).DialOptions())
	p.dial = append(p.dial, grpc.WithUserAgent(link.PeerAgent))
	count := metrics.Into(p.metrics).Traffic("peer")
	p.frames = p.frames.With(count, func() metadata.MD {
		return metadata.Join(metadata.Pairs("user-agent", link.PeerAgent), self.MarkOf(local).Carried())
	})
	if p.metrics != nil {
		p.dial = append(p.dial, grpc.WithStatsHandler(count))
	}
	p.tasks.Go(p.closeIdle)
	return p
}

// Connected reports whether a connection to the server at addr is currently established.
func (p *Peers) Connected(addr string) bool {
	p.mu.Lock()
	r := p.byAddr[addr]
	p.mu.Unlock()
	return r != nil && r.conn.GetState() == connectivity.Ready
}

// acquire returns the process at addr, which is not closed until it is released.
func (p *Peers) acquire(addr string) (*remote, error) {
	if r, err := p.lookup(addr, nil); r != nil || err != nil {
		return r, err
	}
	if p.full() {
		for _, r := range p.takeIdle(time.Now()) {
			r.close()
		}
	}
	fresh, err := p.newRemote(addr)
	if err != nil {
		return nil, wire.Unreachable(addr, err.Error(), false)
	}
	r, err := p.lookup(addr, fresh)
	if r != fresh {
		fresh.close() // someone else was faster, or the peers are closed
	}
	return r, err
}

// lookup finds the process at addr, or makes it known as fresh unless that is nil.
func (p *Peers) lookup(addr string, fresh *remote) (*remote, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, wire.Interrupted(addr, false)
	}
	r := p.byAddr[addr]
	if r == nil {
		if r = fresh; r == nil {
			return nil, nil
		}
		if len(p.byAddr) >= maxConns {
			return nil, wire.Unreachable(addr, "this server has reached its limit of connections to other servers", false)
		}
		p.byAddr[addr] = r
	}
	r.calls.Add(1)
	return r, nil
}

func (p *Peers) full() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byAddr) >= maxConns
}

func (p *Peers) newRemote(addr string) (*remote, error) {
	conn, err := link.Dial(addr, p.local.Config.RingTimeout*5/4, func(ctx context.Context) error {
		_, err := p.Hello(ctx, addr)
		return err
	}, p.frames, p.dial...) // connects with the first call
	if err != nil {
		return nil, err
	}
	count := metrics.Into(p.metrics)
	r := &remote{addr: addr, conn: conn, replica: conn.Records(count.Batches("ReplicaService", "sent")), ops: conn.Ops(count.Batches("KVService", "sent"))}
	if p.lost != nil {
		r.watching.Go(func() { r.watch(p.lost) })
	}
	return r, nil
}

// watch reports each time that the connection breaks, until it is closed.
func (r *remote) watch(lost func(addr string)) {
	for was := connectivity.Idle; was != connectivity.Shutdown; {
		r.conn.WaitForStateChange(context.Background(), was) // for ever, but for close
		is := r.conn.GetState()
		if was == connectivity.Ready && is != connectivity.Ready && is != connectivity.Shutdown {
			lost(r.addr)
		}
		was = is
	}
}

func (r *remote) release() {
	r.lastUsed.Store(time.Now().UnixNano())
	r.calls.Add(-1)
}

// close ends all calls and returns when no goroutine is left.
func (r *remote) close() {
	r.replica.Close()
	r.ops.Close()
	_ = r.conn.Close() // its only error is that it was closed before
	r.watching.Wait()
}

// closeIdle closes, until the peers are closed, the connections that are not used any more: most of all those to
// processes that are gone, which gRPC would go on dialing for ever.
func (p *Peers) closeIdle() {
	tick := time.NewTicker(max(p.idle/4, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			for _, r := range p.takeIdle(now.Add(-p.idle)) {
				r.close()
			}
		case <-p.stop:
			return
		}
	}
}

func (p *Peers) takeIdle(since time.Time) (idle []*remote) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for addr, r := range p.byAddr {
		if r.calls.Load() == 0 && r.lastUsed.Load() < since.UnixNano() {
			delete(p.byAddr, addr)
			idle = append(idle, r)
		}
	}
	return idle
}

// Close fails all RPCs in flight with ErrClosed, closes all connections, and waits for its goroutines to exit.
func (p *Peers) Close() {
	p.mu.Lock()
	closed := p.closed
	p.closed = true
	all := p.byAddr
	p.byAddr = nil
	p.mu.Unlock()
	if !closed {
		close(p.stop)
	}
	p.tasks.Wait()
	for _, r := range all {
		r.close()
	}
}

// stopped reports whether Close has been called.
func (p *Peers) stopped() bool {
	select {
	case <-p.stop:
		return true
	default:
		return false
	}
}

// withDeadline gives a call that has no deadline one.
func withDeadline(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, timeout)
}
