package door

import (
	"context"
	"errors"
	"io"
	"os"
	"syscall"
	"time"

	"github.com/chordkv/chord/rpc/internal/rawio"
)

// waiting returns the unconsumed input.
func (c *conn) waiting() []byte {
	if c.in == nil {
		return nil
	}
	return c.in.bytes[c.dropped:]
}

// drop discards the first n bytes of input, and recycles the buffer if that empties it.
func (c *conn) drop(n int) {
	if c.in == nil {
		return
	}
	c.late.consumed += int64(n)
	c.dropped += n
	if rest := len(c.waiting()); rest == 0 {
		c.in.recycle()
		c.in, c.dropped = nil, 0
		if c.held > 0 {
			c.release(0)
		}
	} else if n > 0 && c.held > 0 && rest < cap(c.in.bytes)/4 {
		next := make([]byte, rest, max(2*rest, smallBuffer)) // what a large command has left is the next one's
		copy(next, c.waiting())
		c.in.recycle()
		c.in, c.dropped = &buffer{bytes: next}, 0
		c.release(min(cap(next), c.held))
	}
}

// compact moves the unconsumed input to the start of its buffer, and must precede a read. Doing so after each run would
// take quadratic time for a long pipeline of commands that each end their run.
func (c *conn) compact() {
	if c.dropped > 0 {
		rest := copy(c.in.bytes, c.waiting())
		c.in.bytes, c.dropped = c.in.bytes[:rest], 0
	}
}

// release returns the memory reserved for a command, except for the given number of bytes.
func (c *conn) release(but int) {
	if c.held > but {
		c.server.cfg.Memory.commands.release(c.held - but)
		c.held = but
		c.wait(time.Time{})
	}
}

// wait sets the read deadline, unless stopReading has been called.
func (c *conn) wait(until time.Time) {
	_ = c.SetReadDeadline(until) // a connection that is closed does not mind
	if c.stop.Load() {
		_ = c.SetReadDeadline(time.Unix(1, 0))
	}
}

// fill waits until the client sends something, and reads what is there.
func (c *conn) fill() error {
	c.compact()
	if c.in != nil && len(c.in.bytes) == cap(c.in.bytes) {
		if err := c.grow(); err != nil {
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
		if c.server.cfg.Memory.commands.contended() {
			return errIncomplete
		}
	}
}

func (c *conn) readSome() error {
	if took := c.takeAhead(); took {
		return nil
	}
	if c.raw != nil {
		if err := c.raw.Read(c.readFD); err != nil {
			return err
		}
		return c.readErr
	}
	n, err := c.Read(c.space())
	if n > 0 && !c.received {
		c.received = true
	}
	c.took(n)
	return err
}

// read reads the available input. If there is none it reports false, and the connection waits without holding a buffer.
func (c *conn) read(fd uintptr) bool {
	n, err := rawio.Read(fd, c.space())
	c.took(n)
	switch {
	case err == syscall.EAGAIN:
		return false
	case n == 0 && err == nil:
		err = io.EOF
	}
	c.readErr = err
	return true
}

// space returns the free part of the input buffer.
func (c *conn) space() []byte {
	if c.in == nil {
		c.in = getBuffer()
	}
	c.compact()
	free := c.in.bytes[len(c.in.bytes):cap(c.in.bytes)]
	if c.throttled && c.held == 0 { // its runs are short, so more input would only take memory
		return free[:min(len(free), keptBuffer)]
	}
	return free
}

func (c *conn) took(n int) {
	c.in.bytes = c.in.bytes[:len(c.in.bytes)+n]
	if m := c.server.cfg.Metrics; m != nil {
		m.in.Add(float64(n))
	}
	c.drop(0)
}

// grow enlarges the input buffer in step with the data that arrives, but reserves memory for the whole announced
// command at once. Commands that each held part of their memory while waiting for the rest could deadlock.
func (c *conn) grow() error {
	have := cap(c.in.bytes)
	if have >= maxCommand {
		return errCommandSize(maxCommand)
	}
	size, whole := min(2*have, maxCommand), 0
	switch {
	case c.need > have: // no further, because the next command must queue for its own memory
		size, whole = min(4*have, c.need, maxCommand), min(c.need, maxCommand)
	case have > keptBuffer: // only the end is missing, mostly
		size = min(have+have/8, maxCommand)
	}
	if limit := c.server.cfg.Memory.commands.size; have < limit { // the command may end before the buffer does
		size = min(size, limit)
	}
	if more := max(size, whole) - c.held; more > 0 {
		ctx, cancel := context.WithTimeout(c.life, stallTimeout)
		defer cancel()
		if err := c.server.cfg.Memory.commands.take(ctx, c.held, more); err != nil {
			return err
		}
		c.held += more
	}
	bigger := make([]byte, len(c.in.bytes), size)
	copy(bigger, c.in.bytes)
	c.in.bytes = bigger
	return nil
}
