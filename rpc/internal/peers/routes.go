package peers

import (
	"context"
	"errors"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/reach"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// routes carries out the decisions of a reach.Table with real connections and timers.
type routes struct {
	peers *Peers
	table *reach.Table
	began time.Time
	turns link.Turns // of probes, which must not hold up the connections for calls

	nextWarning  atomic.Int64  // the value of Now from which Busy acts again
	lateWarnings atomic.Uint64 // how many warnings Late has sent

	life  context.Context // ends when the Peers is closed
	end   context.CancelFunc
	mu    sync.Mutex // ensures that no task starts after life has ended
	tasks sync.WaitGroup
}

var (
	_ reach.Network = (*routes)(nil)
	_ self.Links    = (*routes)(nil)
)

// WithReach lets table choose the route to each server. It also affects the Server that shares the Local with this
// Peers. That Server then bridges connections for other servers, and refuses the calls of servers that it cannot call
// back.
func WithReach(table *reach.Table) PeersOption {
	return func(p *Peers) {
		rs := &routes{peers: p, table: table, began: time.Now(), turns: link.NewTurns()}
		rs.life, rs.end = context.WithCancel(context.Background())
		p.routes = rs
		table.Attach(rs)
		self.SetLinks(p.local, rs)
	}
}

// start runs f in the background, unless the Peers is closed.
func (rs *routes) start(f func()) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.life.Err() == nil {
		rs.tasks.Go(f)
	}
}

// close ends the background tasks and waits for them.
func (rs *routes) close() {
	rs.mu.Lock()
	rs.end()
	rs.mu.Unlock()
	rs.tasks.Wait()
}

// Now implements reach.Network.
func (rs *routes) Now() time.Duration { return time.Since(rs.began) }

// After implements reach.Network.
//
// Go runs a timer's goroutine ahead of those that the network has woken. In an overloaded program, timers would thus
// fire on time while responses remain unread for seconds. Gosched puts f in the same queue as the readers, so that the
// table sees how late this server really is.
func (rs *routes) After(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		runtime.Gosched()
		if rs.life.Err() == nil {
			f()
		}
	})
}

// Traffic implements reach.Network.
func (rs *routes) Traffic(addr string) (received int64, waiting bool) {
	r := rs.peers.find(addr)
	if r == nil {
		return 0, false
	}
	return r.conn.Received(), r.calls.Load() > 0
}

// Ping implements reach.Network.
func (rs *routes) Ping(addr string) {
	rs.start(func() { _, _ = rs.peers.Hello(rs.life, addr) }) // any response counts, even an error
}

// Probe implements reach.Network.
func (rs *routes) Probe(addr, via string, timeout time.Duration, done func(reach.Answer)) {
	if self.LatenessOf(rs.peers.local).Widespread() { // the table shares this probe, so the peer gets only one handshake
		timeout = link.MaxAttemptTime
	}
	rs.attempt(timeout, done, func(ctx context.Context) reach.Answer { return rs.probe(ctx, addr, via) })
}

// Check implements reach.Network.
func (rs *routes) Check(addr, via string, timeout time.Duration, done func(reach.Answer)) {
	rs.attempt(timeout, done, func(ctx context.Context) reach.Answer { return rs.check(ctx, addr, via) })
}

// attempt runs ask in the background, and passes its result to done.
func (rs *routes) attempt(timeout time.Duration, done func(reach.Answer), ask func(context.Context) reach.Answer) {
	rs.start(func() {
		ctx, cancel := context.WithTimeout(rs.life, timeout)
		defer cancel()
		answer := ask(ctx)
		if rs.life.Err() == nil {
			done(answer)
		}
	})
}

// probe sends a Hello on a new connection. Opening the connection is not enough, because the kernel accepts connections
// for a process that hangs.
func (rs *routes) probe(ctx context.Context, addr, via string) reach.Answer {
	conn, err := rs.peers.newLink(addr, rs.dialer(via))
	if err != nil {
		return reach.NoAnswer
	}
	defer conn.Close()
	if rs.Grace(addr) >= lateness.MinWarning { // otherwise a partition with many peers would delay the probes that can succeed
		conn.ConnectInTurns(rs.turns)
	}
	ctx = metadata.AppendToOutgoingContext(ctx, self.FromKey, rs.peers.local.Addr, self.ProbeKey, "1")
	_, err = link.Invoke(ctx, addr, chordv1.NewRingServiceClient(conn).Hello, self.HelloRequest(rs.peers.local))
	switch {
	case errors.Is(err, wire.ErrNoWayBack):
		return reach.Refuses
	case ctx.Err() == nil && conn.Received() > 0:
		// The network works even if the response is an error, such as a rejected certificate. Ordinary calls must be
		// sent, so that their callers see that error.
		return reach.Accepts
	}
	return reach.NoAnswer
}

// Reset implements reach.Network.
func (rs *routes) Reset(addr string, how reach.Ending) {
	if r := rs.peers.find(addr); r != nil {
		rs.replace(r, how)
	}
}

// drainPoll is how often a replaced remote checks whether its calls have finished.
const drainPoll = 10 * time.Millisecond

// replace takes r out of use, so that the next call connects by the current route. It closes r in the background. If
// how is reach.Drain, the calls in flight first get up to reach.DrainTime to finish.
func (rs *routes) replace(r *remote, how reach.Ending) {
	p := rs.peers
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byAddr[r.addr] != r {
		return // it has been replaced, or the Peers is closed
	}
	delete(p.byAddr, r.addr)
	r.ending.Store(&how)
	rs.start(func() {
		end := time.Now().Add(reach.DrainTime)
		for how == reach.Drain && r.calls.Load() > 0 && rs.life.Err() == nil && time.Now().Before(end) {
			time.Sleep(drainPoll)
		}
		r.conn.Discard()
		r.close()
	})
}

// dialer returns a function that opens connections through the server via, or directly if via is empty.
func (rs *routes) dialer(via string) dialFunc {
	if via == "" {
		return rs.peers.connect
	}
	return func(ctx context.Context, addr string) (net.Conn, error) { return rs.connectVia(ctx, via, addr) }
}

// slowConnect is the time after which an attempt to connect is reported as failed, although it continues. TCP
// retransmits a lost SYN after one second.
const slowConnect = 900 * time.Millisecond

type optionalKey struct{}

// withOptional marks an attempt to connect whose caller can use an established connection instead. Its failure is not
// reported, because the table might then declare the peer down, and close that connection.
func withOptional(ctx context.Context) context.Context {
	return context.WithValue(ctx, optionalKey{}, true)
}

// reportingDialer is like dialer, but reports failed attempts to the table. Ordinary calls use it, and probes do not.
func (rs *routes) reportingDialer(via string) dialFunc {
	dial := rs.dialer(via)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		if ctx.Value(optionalKey{}) != nil {
			return dial(ctx, addr)
		}
		slow := time.AfterFunc(slowConnect+rs.Grace(addr), func() { rs.table.Failed(addr, via) })
		began := time.Now()
		conn, err := dial(ctx, addr)
		slow.Stop()
		if err == nil && time.Since(began) > queuedConnect {
			rs.table.Busy(addr)
		}
		if err != nil && ctx.Err() == nil {
			rs.table.Failed(addr, via)
		}
		return conn, err
	}
}

// ringMethods is the prefix of the methods that a server answers immediately.
var ringMethods = "/" + chordv1.RingService_ServiceDesc.ServiceName + "/"

// immediate reports whether the duration of an RPC is a round trip. Ring RPCs are rare in a stable ring, so the empty
// Grant of a readiness check counts too. Otherwise one slow response at startup would delay failovers for minutes.
func immediate(method string, req any) bool {
	if grant, ok := req.(*chordv1.GrantRequest); ok {
		return len(grant.GetArcs()) == 0 && grant.GetCandidate() == nil
	}
	return strings.HasPrefix(method, ringMethods)
}

// dialOptions returns interceptors that add this server's address to every RPC to addr, measure round-trip
// times, and exchange the grace of late servers. The receiver may be nil.
func (rs *routes) dialOptions(addr string) []grpc.DialOption {
	if rs == nil {
		return nil
	}
	named := func(ctx context.Context) context.Context {
		return metadata.AppendToOutgoingContext(ctx, self.FromKey, rs.peers.local.Addr)
	}
	unary := func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		began := time.Now()
		var trailer metadata.MD
		err := call(rs.peers.withGrace(named(ctx)), method, req, reply, conn, append(opts, grpc.Trailer(&trailer))...)
		for _, text := range trailer[self.LateKey] {
			if grace, err := time.ParseDuration(text); err == nil {
				rs.PeerLate(addr, grace)
			}
		}
		if err == nil && immediate(method, req) {
			rs.table.Answered(addr, time.Since(began))
		}
		return err
	}
	stream := func(
		ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		return open(named(ctx), desc, conn, method, opts...)
	}
	return []grpc.DialOption{grpc.WithChainUnaryInterceptor(unary), grpc.WithChainStreamInterceptor(stream)}
}

// Admit implements self.Links.
func (rs *routes) Admit(ctx context.Context, from string) error {
	for held := time.Duration(0); ; {
		admitted, wait := rs.table.AdmitHeld(from, held)
		if admitted {
			return nil
		}
		if wait == 0 || ctx.Err() != nil {
			return wire.ErrNoWayBack
		}
		began := time.Now()
		time.Sleep(wait)
		held += time.Since(began)
	}
}

// AdmitProbe implements self.Links.
func (rs *routes) AdmitProbe(from string) error {
	answer := rs.table.AdmitProbe(from)
	if answer == reach.Refuses {
		return wire.ErrNoWayBack
	}
	return nil
}
