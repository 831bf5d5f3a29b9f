package door

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// maxCommand is what a session may wait for before it takes anything.
	maxCommand = 64 << 20
	// stallTimeout is how long a client may leave its replies unread, and how long a command may wait for memory.
	stallTimeout = 30 * time.Second
	// idleTimeout is how long a client may pause in the middle of a large command while other connections wait for
	// memory.
	idleTimeout = 10 * time.Second
	// lingerTimeout is how long a connection discards input after its last reply. Closing a socket with unread input
	// resets it, and the client would lose the reply.
	lingerTimeout = time.Second
)

// conn is a connection of a client. One goroutine reads, carries out commands and writes; another one takes over what
// cannot be written at once.
type conn struct {
	socket
	server  *Server
	session Session
	replies replies
	began   time.Time // the latest run
	stop    atomic.Bool

	readNow func(fd uintptr) bool
	readErr error

	in         *buffer // what was read and not taken; nil while nothing is there
	held       int     // bytes that Memory has for the command at its front
	need       int     // bytes without which the session need not look
	reads      int     // values that the next run may read
	replyBytes int     // bytes that its replies are taken to have
	skip       int64   // bytes to come that are dropped
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{server: s, reads: minReads, replyBytes: firstRunReplies}
	c.socket.init(nc)
	c.readNow = c.read
	c.replies.init(&c.socket, s.cfg.Memory, s.cfg.Metrics)
	return c
}

// stopReading has the connection end when it has answered what it has read.
func (c *conn) stopReading() {
	if !c.stop.Swap(true) {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // a connection that is closed does not mind
	}
	c.replies.shortenTimeout()
}

// refuse says why the client is not served.
func (c *conn) refuse(why string) {
	c.replies.send(&buffer{bytes: []byte(why)})
	c.leave()
}

// serve is the life of the connection.
func (c *conn) serve() {
	defer c.Close()
	defer func() {
		if p := recover(); p != nil {
			c.server.cfg.Metrics.panicked()
			c.server.cfg.Log.Error().Str("panic", fmt.Sprint(p)).Stringer("client", c.RemoteAddr()).Bytes("stack", debug.Stack()).
				Msg("a command panicked; closing its connection")
		}
	}()
	defer func() { c.drop(len(c.waiting())) }()
	c.session = c.server.cfg.Open(c)
	defer c.session.Close()
	for {
		err := c.fill()
		closes := c.work()
		switch {
		case closes, c.stop.Load() && time.Since(c.began) < lingerTimeout:
			c.leave()
			return
		case err != nil:
			c.replies.flush()
			return
		}
	}
}

// waiting returns what was read and not taken.
func (c *conn) waiting() []byte {
	if c.in == nil {
		return nil
	}
	return c.in.bytes
}

// drop lets go of the first bytes, and of the buffer when it is empty.
func (c *conn) drop(n int) {
	if c.in == nil {
		return
	}
	rest := copy(c.in.bytes, c.in.bytes[n:])
	if c.in.bytes = c.in.bytes[:rest]; rest == 0 {
		c.in.recycle()
		c.in = nil
		c.release(0)
	} else if n > 0 && c.held > 0 && rest < cap(c.in.bytes)/4 {
		next := make([]byte, rest, max(2*rest, smallBuffer)) // what a large command has left is the next one's
		copy(next, c.in.bytes)
		c.in = &buffer{bytes: next}
		c.release(min(cap(next), c.held))
	}
}

// release gives back what Memory had for a command, but for so many bytes.
func (c *conn) release(but int) {
	if c.held > but {
		c.server.cfg.Memory.commands.Release(int64(c.held - but))
		c.held = but
		c.wait(time.Time{})
	}
}

// wait has reads end at a time, or at once if no more is to be read.
func (c *conn) wait(until time.Time) {
	_ = c.SetReadDeadline(until) // a connection that is closed does not mind
	if c.stop.Load() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}

var errTooLong = errors.New("the command is too long or incomplete")

// fill waits until the client sends something, and reads what is there.
func (c *conn) fill() error {
	if c.in != nil && len(c.in.bytes) == cap(c.in.bytes) {
		if err := c.grow(); err != nil {
			c.server.cfg.Metrics.cut()
			return err
		}
	}
	for {
		if c.held > 0 {
			c.wait(time.Now().Add(idleTimeout))
		}
		err := c.readSome()
		if c.held == 0 || c.stop.Load() || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		if c.server.cfg.Memory.waiting.Load() > 0 {
			c.server.cfg.Metrics.cut()
			return errTooLong
		}
	}
}

func (c *conn) readSome() error {
	if c.raw != nil {
		if err := c.raw.Read(c.readNow); err != nil {
			return err
		}
		return c.readErr
	}
	n, err := c.Conn.Read(c.space())
	c.took(n)
	return err
}

// read reads what is there. It reports false if that is nothing: the connection waits then, and needs no buffer.
func (c *conn) read(fd uintptr) bool {
	n, err := again(func() (int, error) { return syscall.Read(int(fd), c.space()) })
	c.took(max(n, 0))
	switch {
	case err == syscall.EAGAIN:
		return false
	case n == 0 && err == nil:
		err = io.EOF
	}
	c.readErr = err
	return true
}

// space returns what is free behind what was read.
func (c *conn) space() []byte {
	if c.in == nil {
		c.in = getBuffer()
	}
	return c.in.bytes[len(c.in.bytes):cap(c.in.bytes)]
}

func (c *conn) took(n int) {
	c.in.bytes = c.in.bytes[:len(c.in.bytes)+n]
	c.server.cfg.Metrics.received(n)
	c.drop(0)
}

// grow makes the buffer larger: with what comes, not with what was announced, for which there is room then. A command
// that has some of its room, and waits for the rest, would keep others waiting who do the same.
func (c *conn) grow() error {
	have := cap(c.in.bytes)
	if have >= maxCommand {
		return errTooLong
	}
	size, whole := min(2*have, maxCommand), 0
	switch {
	case c.need > have: // and nothing behind it: the next command waits for its turn
		size, whole = min(4*have, c.need, maxCommand), min(c.need, maxCommand)
	case have > keptBuffer: // only the end is missing, mostly
		size = min(have+have/8, maxCommand)
	}
	if more := max(size, whole) - c.held; more > 0 {
		ctx, cancel := context.WithTimeout(c.server.life, stallTimeout)
		defer cancel()
		if !c.server.cfg.Memory.takeCommand(ctx, c.held, more) {
			return errTooLong
		}
		c.held += more
	}
	bigger := make([]byte, len(c.in.bytes), size)
	copy(bigger, c.in.bytes)
	c.in.bytes = bigger
	return nil
}

// begin returns the context of a run that begins now.
func (c *conn) begin() (context.Context, context.CancelFunc) {
	c.began = time.Now()
	return context.WithDeadline(context.Background(), c.began.Add(c.server.cfg.Timeout))
}

// work carries out the commands that have been read. It reports whether the connection is to end.
func (c *conn) work() (closes bool) {
	if len(c.waiting()) == 0 {
		return false
	}
	ctx, cancel := c.begin()
	defer func() { cancel() }()
	for more, waited := false, false; ; more = true {
		in := c.waiting()
		if n := int(min(c.skip, int64(len(in)))); n > 0 {
			c.skip -= int64(n)
			c.drop(n)
			in = c.waiting()
		}
		if len(in) == 0 || len(in) < c.need || !c.replies.wait() {
			return false
		}
		// Each run has its own deadline. During a shutdown, one timeout fails the rest of the input.
		if more && (waited || ctx.Err() == nil || !c.stop.Load()) {
			cancel()
			ctx, cancel = c.begin()
		}
		ended := c.server.cfg.Memory.makeReplies(ctx, c.replyBytes)
		out := getBuffer()
		out.ended = ended
		run := Run{Out: out.bytes, reads: c.reads, began: c.began, slow: c.server.cfg.Timeout / slowRun}
		taken := c.session.Serve(ctx, in, &run)
		c.need, c.skip, out.bytes, c.reads = run.Need, run.Skip, run.Out, run.nextReads()
		c.replyBytes = max(len(run.Out), c.replyBytes/4)
		c.drop(taken)
		c.replies.send(out)
		if run.Close || run.Wait != nil && !c.await(run.Wait) {
			return true
		}
		waited = run.Wait != nil
		if taken == 0 && run.Skip == 0 {
			return false
		}
	}
}

// leave ends the connection from this side first, so that the last replies arrive.
func (c *conn) leave() {
	c.replies.flush()
	c.stop.Store(true)
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_ = c.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, c.Conn) // until the other side has closed, too, or the time is up
	}
	_ = c.Close()
}
