package peers

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/tunnel"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// connectVia opens a connection to the server at addr through the server via.
func (rs *routes) connectVia(ctx context.Context, via, addr string) (net.Conn, error) {
	r, err := rs.peers.acquire(via)
	if err != nil {
		return nil, err
	}
	defer r.release()
	life, end := context.WithCancel(rs.life) // the stream outlives ctx, which limits only the attempt to connect
	stop := context.AfterFunc(ctx, end)
	stream, err := openBridge(life, r.conn, &chordv1.BridgeData{To: addr})
	stop()
	if err != nil {
		end()
		return nil, fmt.Errorf("through %s: %w", via, rs.peers.explain(r, wire.ErrorFromStatus(ctx, via, err, false)))
	}
	conn, carrier := tunnel.New(addr)
	r.pins.Add(1)
	go func() {
		defer r.pins.Add(-1)
		defer end()
		carrier.Run(tunnel.Bridge(stream))
	}()
	return &bridgedConn{Conn: conn, end: end}, nil
}

// check asks the server via whether it reaches the server at addr. The caller must cancel ctx afterward.
func (rs *routes) check(ctx context.Context, addr, via string) reach.Answer {
	r, err := rs.peers.acquire(via)
	if err != nil {
		return reach.NoAnswer
	}
	defer r.release()
	if _, err := openBridge(ctx, r.conn, &chordv1.BridgeData{To: addr, CheckOnly: true}); err != nil {
		_ = rs.peers.explain(r, wire.ErrorFromStatus(ctx, via, err, false)) // tells the table if via refuses this server
		return reach.NoAnswer
	}
	return reach.Accepts
}

// bridgedConn is a connection that connectVia has opened.
type bridgedConn struct {
	net.Conn
	end context.CancelFunc // cancels the stream
}

// Close implements net.Conn. It ends the stream itself, because a tunnel that is blocked by flow control would not
// notice, and the bridge would keep trying to deliver its buffered data.
func (c *bridgedConn) Close() error {
	defer c.end()
	return c.Conn.Close()
}

// openBridge sends the first message of a stream to the bridge at the other end of conn, and waits for the response.
func openBridge(ctx context.Context, conn *link.Link, first *chordv1.BridgeData) (chordv1.BridgeService_ConnectClient, error) {
	stream, err := chordv1.NewBridgeServiceClient(conn).Connect(ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(first) // if it fails, Recv returns the reason
	_, err = stream.Recv()
	return stream, err
}

// Bridge implements self.Links. The destination may be this server itself; see Peers.open.
func (rs *routes) Bridge(ctx context.Context, addr string) (net.Conn, error) {
	if addr != rs.peers.local.Addr {
		if err := rs.CheckDestination(ctx, addr); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, rs.peers.local.Config.RingTimeout)
	defer cancel()
	conn, err := rs.peers.connect(ctx, addr)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", node.ErrNoRoute, err.Error())
	}
	return conn, nil
}

// CheckDestination implements self.Links with a ping. If the destination has failed, this server then finds out almost
// as soon as the server that requested the bridge. The ping also keeps a destination that hangs from being flooded with
// connections.
func (rs *routes) CheckDestination(ctx context.Context, addr string) error {
	if network.IsGuest(rs.peers.local.Addr) || !rs.table.Bridges(addr) {
		return fmt.Errorf("%w: %q is not a server that this one reaches directly", node.ErrNoRoute, addr)
	}
	rs.table.Suspect(addr)
	hello, err := rs.peers.Hello(ctx, addr)
	if err == nil {
		err = rs.peers.checkResponder(addr, hello.Addr)
	}
	if err != nil {
		return fmt.Errorf("%w: %s", node.ErrNoRoute, err.Error()) // not wrapped, or the error would seem to describe this server
	}
	return nil
}

// Connect opens a connection to the server at addr for a client inside this server. The connection takes the same route
// as the calls of p, and is closed when that route changes or fails.
func Connect(ctx context.Context, p *Peers, addr string) (net.Conn, error) {
	r, err := p.acquire(addr)
	if err != nil {
		return nil, err
	}
	defer r.release()
	conn, err := p.open(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.ending.Load() != nil { // the remote was replaced meanwhile, and may have missed this connection when it closed the others
		link.Reset(conn)
		return nil, p.explain(r, wire.ErrNotSent)
	}
	r.pins.Add(1)
	return &routedConn{Conn: conn, peers: p, addr: addr, unpin: sync.OnceFunc(func() { r.pins.Add(-1) })}, nil
}

// directConnect is how long open waits for a direct connection. It is shorter than slowConnect, so that a blocked
// attempt is not reported as a failure, which would close the established connections.
const directConnect = 600 * time.Millisecond

// open opens another connection to r. A stateful firewall may block new connections while the established ones work.
// The peer then serves as the bridge to itself.
func (p *Peers) open(ctx context.Context, r *remote) (net.Conn, error) {
	if p.routes == nil || r.via != "" || r.conn.GetState() != connectivity.Ready {
		return r.conn.Open(ctx)
	}
	soon, cancel := context.WithTimeout(ctx, directConnect)
	defer cancel()
	conn, err := r.conn.Open(soon)
	if err != nil {
		return p.routes.connectVia(ctx, r.addr, r.addr)
	}
	return conn, nil
}

// routedConn is a connection that Connect has opened.
type routedConn struct {
	net.Conn
	peers *Peers
	addr  string
	unpin func()
}

// Write implements net.Conn. It counts as a call, so a server that fails is noticed even if only the client uses it.
func (c *routedConn) Write(b []byte) (int, error) {
	c.peers.route(c.addr)
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *routedConn) Close() error {
	c.unpin()
	return c.Conn.Close()
}
