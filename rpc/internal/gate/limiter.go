package gate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// idleAfter is how long a connection must go without an RPC before it can be evicted for another.
const idleAfter = 10 * time.Second

// IsPeer reports whether the caller claims to be a server. In a plaintext ring the claim cannot be verified.
func IsPeer(ctx context.Context) bool {
	agent := metadata.ValueFromIncomingContext(ctx, "user-agent")
	return len(agent) > 0 && strings.HasPrefix(agent[0], link.PeerAgent)
}

// connLimiter limits the connections to a server, except those from other servers. A connection counts as a client once
// it has made a KVService call. A Go client may have a second connection for its other RPCs, and that connection does
// not count as a client. The limit on connections is somewhat higher than the limit on clients, so that servers and
// operators can still connect. A client over the limit is refused unless an idle client can be evicted. An evicted
// client reconnects on its next call.
type connLimiter struct {
	credentials.TransportCredentials                 // used in a plaintext ring
	maxClients                       int             // maximum number of clients
	framed                           *framed         // nil if only HTTP/2 is accepted
	share                            *connlimit.Port // counts the open connections; other ports can lower the limit on clients

	mu      sync.Mutex
	open    map[*clientConn]struct{} // excludes connections that turned out to come from servers
	clients int                      // how many of the open connections are clients
	holders map[string]int           // open connections by access.Grant.ID; see holders.go
}

// clientConn is an accepted connection. In a plaintext ring it is also the AuthInfo of its RPCs.
type clientConn struct {
	net.Conn
	credentials.CommonAuthInfo
	limiter    *connLimiter
	client     atomic.Bool  // whether it has made a KVService call
	calls      atomic.Int32 // RPCs in flight, except batch streams, which clients keep open
	lastActive atomic.Int64 // start of the latest RPC, in Unix nanoseconds
	moved      atomic.Int64 // see Moved
}

func newConnLimiter(maxClients int) *connLimiter {
	return &connLimiter{
		TransportCredentials: insecure.NewCredentials(), maxClients: maxClients, open: make(map[*clientConn]struct{}),
		share: connlimit.New(maxClients, nil).NewPort(), holders: make(map[string]int),
	}
}

// limit returns the current limit on clients. It is never below their number, so that the connections above the limit
// remain for servers and operators. The caller holds the lock.
func (c *connLimiter) limit() int { return max(min(c.maxClients, c.share.Allowed()), c.clients) }

var errTooManyConns = errors.New("too many connections")

// ServerHandshake implements credentials.TransportCredentials.
func (c *connLimiter) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	raw = rawio.Wrap(raw)
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil || raw.RemoteAddr().Network() == "bufconn" { // an in-process client
		return conn, info, err
	}
	cc, err := c.enter(conn)
	if err != nil {
		return nil, nil, err
	}
	cc.SecurityLevel = credentials.NoSecurity
	if c.framed == nil {
		return cc, cc, nil
	}
	replay := &replayConn{Conn: cc, begin: make([]byte, len(frames.Begin))}
	if _, err := io.ReadFull(cc, replay.begin); err != nil {
		_ = cc.Close()
		return nil, nil, err
	}
	if string(replay.begin) == frames.Begin {
		return c.framed.accept(raw, replay, cc)
	}
	return countedConn{replay, cc}, cc, nil
}

// replayConn replays the bytes that were read from a connection to detect its protocol.
type replayConn struct {
	net.Conn
	begin []byte
}

// Read implements net.Conn.
func (c *replayConn) Read(b []byte) (int, error) {
	if len(c.begin) == 0 {
		return c.Conn.Read(b)
	}
	n := copy(b, c.begin)
	c.begin = c.begin[n:]
	return n, nil
}

// enter admits a connection. Near the limit it evicts an idle connection that is not a client. At the limit it evicts
// any connection that is not a client and has no RPC in flight.
func (c *connLimiter) enter(conn net.Conn) (*clientConn, error) {
	cc := &clientConn{Conn: conn, limiter: c}
	cc.Touch()
	c.mu.Lock()
	defer c.mu.Unlock()
	if limit := c.limit(); len(c.open) >= limit {
		full := len(c.open) >= limit+max(c.maxClients/4, 8)
		evicted := c.evict(func(cc *clientConn, silent bool) bool { return !cc.client.Load() && (silent || full) })
		if full && !evicted {
			c.share.Budget.NoteRefusal()
			return nil, errTooManyConns
		}
	}
	c.open[cc] = struct{}{}
	c.share.Add(1)
	return cc, nil
}

// evict closes the least recently active connection that has no RPC in flight and that mayClose accepts. The argument
// silent tells mayClose whether the connection has been inactive for idleAfter. evict reports whether it found a
// connection. The caller holds the lock.
func (c *connLimiter) evict(mayClose func(cc *clientConn, silent bool) bool) bool {
	cutoff := time.Now().Add(-idleAfter).UnixNano()
	var found *clientConn
	for cc := range c.open {
		lastActive := cc.lastActive.Load()
		older := found == nil || lastActive < found.lastActive.Load()
		if cc.calls.Load() == 0 && older && mayClose(cc, lastActive <= cutoff) {
			found = cc
		}
	}
	if found == nil {
		return false
	}
	c.remove(found)
	_ = found.Conn.Close() // the connection's reader cleans up
	return true
}

func (c *connLimiter) leave(cc *clientConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(cc)
}

// remove stops counting a connection. It does nothing if the connection was already removed. The caller holds the lock.
func (c *connLimiter) remove(cc *clientConn) {
	if _, open := c.open[cc]; !open {
		return
	}
	delete(c.open, cc)
	c.share.Add(-1)
	if cc.client.Load() {
		c.clients--
	}
}

// admitClient counts a connection as a client, or returns an error if the limit does not allow that.
func (c *connLimiter) admitClient(cc *clientConn) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, open := c.open[cc]; !open || cc.client.Load() {
		return nil
	}
	if limit := c.limit(); c.clients >= limit {
		evicted := c.evict(func(cc *clientConn, silent bool) bool { return silent && cc.client.Load() })
		if !evicted {
			c.share.Budget.NoteRefusal()
			return &access.Refusal{Text: fmt.Sprintf("this server has reached its limit of %d clients", limit), Err: access.ErrCrowded}
		}
	}
	cc.client.Store(true)
	c.clients++
	return nil
}

// AuthType implements credentials.AuthInfo.
func (*clientConn) AuthType() string { return "insecure" }

// Close implements net.Conn.
func (cc *clientConn) Close() error {
	cc.limiter.leave(cc)
	return cc.Conn.Close()
}

// ClientConnOf returns the connection of an RPC, or nil if the connection is not subject to the limit.
func ClientConnOf(ctx context.Context) *clientConn {
	if p, ok := peer.FromContext(ctx); ok {
		switch who := p.AuthInfo.(type) {
		case *clientConn:
			return who
		case *session:
			return who.client
		}
	}
	return nil
}

// begin counts an RPC as in flight until end is called. It refuses KVService calls over the client limit.
func (cc *clientConn) begin(ctx context.Context, method string) (end func(), err error) {
	if cc == nil {
		return func() {}, nil
	}
	cc.Touch()
	if sessionOf(ctx) == nil && IsPeer(ctx) { // an encrypted ring identifies servers by certificate instead
		cc.limiter.leave(cc)
	} else if !cc.client.Load() && strings.Contains(method, ".KVService/") {
		if err := cc.limiter.admitClient(cc); err != nil {
			return nil, err
		}
	}
	if strings.HasSuffix(method, "/Batch") {
		return func() {}, nil
	}
	cc.calls.Add(1)
	return func() { cc.calls.Add(-1) }, nil
}

// Touch marks the connection as active.
func (cc *clientConn) Touch() {
	if cc != nil {
		cc.lastActive.Store(time.Now().UnixNano())
	}
}
