package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

// socketBuffer is the number of unread bytes at which a writer blocks.
const socketBuffer = 256 << 10

// pipe is one direction of a connection.
type pipe struct {
	mu             sync.Mutex
	changed        sync.Cond
	buf            bytes.Buffer
	reader, writer pipeEnd
}

type pipeEnd struct {
	closed   bool
	deadline time.Time
	timer    *time.Timer // wakes this end at the deadline
}

func newPipe() *pipe {
	p := new(pipe)
	p.changed.L = &p.mu
	return p
}

// err returns why this end cannot be used, or nil.
func (e *pipeEnd) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// update runs change under the lock and wakes both ends.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

func (p *pipe) setDeadline(end *pipeEnd, at time.Time) error {
	p.update(func() {
		end.deadline = at
		if end.timer != nil {
			end.timer.Stop()
		}
		if !at.IsZero() {
			end.timer = time.AfterFunc(time.Until(at), func() { p.update(func() {}) })
		}
	})
	return nil
}

type conn struct {
	in, out       *pipe
	local, remote netip.AddrPort
}

func (c *conn) Read(b []byte) (int, error) {
	p := c.in
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; p.reader.err() == nil; p.changed.Wait() {
		if p.buf.Len() > 0 {
			p.changed.Broadcast()
			return p.buf.Read(b)
		}
		if p.writer.closed {
			return 0, io.EOF
		}
	}
	return 0, p.reader.err()
}

func (c *conn) Write(b []byte) (written int, err error) {
	p := c.out
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; p.writer.err() == nil; p.changed.Wait() {
		if p.reader.closed {
			return written, syscall.EPIPE
		}
		if n := min(len(b)-written, socketBuffer-p.buf.Len()); n > 0 {
			p.buf.Write(b[written : written+n])
			written += n
			p.changed.Broadcast()
		}
		if written == len(b) {
			return written, nil
		}
	}
	return written, p.writer.err()
}

func (c *conn) Close() error {
	c.in.update(func() { c.in.reader.closed = true })
	c.out.update(func() { c.out.writer.closed = true })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetReadDeadline(at time.Time) error  { return c.in.setDeadline(&c.in.reader, at) }
func (c *conn) SetWriteDeadline(at time.Time) error { return c.out.setDeadline(&c.out.writer, at) }

func (c *conn) SetDeadline(at time.Time) error {
	_ = c.SetReadDeadline(at) // never fails
	return c.SetWriteDeadline(at)
}
