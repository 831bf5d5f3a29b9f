package link

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// gRPC closes a connection whose keepalive ping is not answered within a fixed time. On an overloaded machine, that
// replaces healthy connections, and the handshakes prolong the overload. The link therefore times the pings itself.

// errNoKeepalive is the error of a gRPC connection that was closed because a keepalive ping got no response.
var errNoKeepalive = errors.New("the server did not answer a keepalive ping")

// pingedConn is a gRPC connection. gRPC pings as soon as an RPC is open and the peer has been silent for keepaliveTime, so
// the peer must answer any write after such a silence.
type pingedConn struct {
	*countedConn
	opened   time.Time
	lastRead atomic.Int64 // time since opened
}

func newPingedConn(conn *countedConn) *pingedConn {
	return &pingedConn{countedConn: conn, opened: time.Now()}
}

// Read implements net.Conn.
func (c *pingedConn) Read(b []byte) (int, error) {
	n, err := c.countedConn.Read(b)
	c.lastRead.Store(int64(time.Since(c.opened)))
	return n, err
}

// Write implements net.Conn.
func (c *pingedConn) Write(b []byte) (int, error) {
	last := c.lastRead.Load()
	if time.Since(c.opened)-time.Duration(last) >= keepaliveTime {
		if first := c.pinging.CompareAndSwap(false, true); first {
			c.awaitResponse(last, 0)
		}
	}
	return c.countedConn.Write(b)
}

// awaitResponse resets the connection unless lastRead changes within keepaliveTimeout plus the grace.
func (c *pingedConn) awaitResponse(last int64, waited time.Duration) {
	time.AfterFunc(stallInterval, func() {
		waited += stallInterval
		switch p := c.liveness; {
		case c.lastRead.Load() != last:
			c.pinging.Store(false)
		case waited >= keepaliveTimeout+p.lateness.Grace(p.addr):
			c.reset(errNoKeepalive)
		default:
			c.awaitResponse(last, waited)
			if waited == keepaliveTimeout/2 { // the write may have ended the last RPC just before gRPC would have pinged
				_ = p.ask(context.Background()) // any response counts, and a server's probe has a timeout of its own
			}
		}
	})
}
