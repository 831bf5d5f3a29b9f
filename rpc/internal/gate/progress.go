package gate

import "net"

// countedConn is an HTTP/2 connection of a client. It counts its bytes, because gRPC does not report the progress of a
// message.
type countedConn struct {
	net.Conn
	client *clientConn
}

// Read implements net.Conn.
func (c countedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.client.moved.Add(int64(n))
	return n, err
}

// Write implements net.Conn.
func (c countedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.client.moved.Add(int64(n))
	return n, err
}

// Moved returns the bytes that an HTTP/2 connection has carried in both directions.
func (cc *clientConn) Moved() int64 { return cc.moved.Load() }
