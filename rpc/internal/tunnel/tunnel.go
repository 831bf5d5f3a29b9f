package tunnel

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/rpc/access"
)

// Conn is the application's end of a tunnel. A client or a server reads and writes it like any other connection.
type Conn struct {
	net.Conn
	remote net.Addr
	Grant  *access.Grant // at the server, the client's permissions

	inputEnded atomic.Bool
}

// Tunnel is the other end of a Conn. Run copies its data to and from a gRPC stream.
type Tunnel struct {
	pipe  io.ReadWriter
	Close func() // closes the connection, so that its user sees the end of the data
	// HalfClose, if set, replaces Close when the peer closes only its sending side of the stream.
	HalfClose func()
}

// Over returns a tunnel that carries an existing connection. end must close that connection.
func Over(conn net.Conn, end func()) Tunnel { return Tunnel{pipe: conn, Close: end} }

// New returns the two ends of a tunnel to the given address.
func New(remote string) (*Conn, Tunnel) {
	outer, inner := net.Pipe()
	return &Conn{Conn: outer, remote: Addr(remote)}, Over(inner, func() { _ = inner.Close() })
}

// PartBytes is the maximum data in one message. It is below the message size limit of every ring.
const PartBytes = 32 << 10

// Run copies bytes in both directions until the Conn is closed, the stream ends or Close is called. The caller must
// then end the stream, which stops the goroutine that receives from it.
func (t Tunnel) Run(s Stream) {
	defer t.Close()
	go func() {
		for {
			data, err := s.recv()
			if errors.Is(err, io.EOF) && t.HalfClose != nil {
				t.HalfClose()
				return
			}
			if err == nil {
				_, err = t.pipe.Write(data)
			}
			if err != nil {
				t.Close()
				return
			}
		}
	}()
	part := make([]byte, PartBytes)
	for {
		n, err := t.pipe.Read(part)
		if err != nil {
			return
		}
		if err := s.send(append([]byte(nil), part[:n]...)); err != nil {
			// Closing now would lose data that is still arriving, so discard writes until the receiver closes the pipe.
			_, _ = io.Copy(io.Discard, t.pipe)
			return
		}
	}
}

// EndInput makes Read report io.EOF, while Write keeps working. It is meant for [Tunnel.HalfClose].
func (c *Conn) EndInput() {
	c.inputEnded.Store(true)
	_ = c.Conn.SetReadDeadline(time.Unix(1, 0)) // interrupts Read; a closed pipe needs no interruption
}

// InputEnded reports whether EndInput has been called.
func (c *Conn) InputEnded() bool { return c.inputEnded.Load() }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (n int, err error) {
	if !c.InputEnded() {
		n, err = c.Conn.Read(b)
	}
	if n == 0 && c.InputEnded() {
		err = io.EOF
	}
	return n, err
}

// Write reports io.EOF once the tunnel has ended. Redis clients know that error as a broken connection, and reconnect.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = io.EOF
	}
	return n, err
}

// SetDeadline implements net.Conn. As with TCP, it succeeds after the peer has closed the connection.
func (c *Conn) SetDeadline(t time.Time) error { return unlessClosed(c.Conn.SetDeadline(t)) }

// SetReadDeadline implements net.Conn; see SetDeadline.
func (c *Conn) SetReadDeadline(t time.Time) error { return unlessClosed(c.Conn.SetReadDeadline(t)) }

// SetWriteDeadline implements net.Conn; see SetDeadline.
func (c *Conn) SetWriteDeadline(t time.Time) error { return unlessClosed(c.Conn.SetWriteDeadline(t)) }

func unlessClosed(err error) error {
	if errors.Is(err, io.ErrClosedPipe) {
		return nil
	}
	return err
}

// RemoteAddr returns the address of the stream's other end.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// Addr is the address of a tunnel's end.
type Addr string

// Network implements net.Addr.
func (a Addr) Network() string { return "tcp" }

// String implements net.Addr.
func (a Addr) String() string { return string(a) }
