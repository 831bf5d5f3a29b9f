package door

import (
	"fmt"
	"time"
)

// Most client libraries write a whole pipeline before they read any reply. If the server stopped reading when the
// backlog of replies is full, both sides would wait for each other. A paused connection therefore keeps reading, and
// stores the input until the client has read enough replies. Its memory then depends on the size of the pipeline, and
// not on the size of the replies.

const (
	// pauseInterval is how long a paused connection waits before it reads ahead, so that a client which reads while it
	// writes rarely needs the memory. It is also the interval at which the connection checks an exhausted budget.
	pauseInterval = 50 * time.Millisecond
	// deadlockTimeout is how long a client may read nothing while the server cannot accept more of its input.
	deadlockTimeout = 3 * time.Second
)

// ready waits until the connection may execute more commands. It reports false if the connection must be closed.
func (c *conn) ready() bool {
	if full, cut := c.replies.state(); !full {
		return !cut
	}
	c.admission.End() // a slow reader holds no room
	c.wait(time.Time{})
	resumed, open := make(chan struct{}), false
	go func() {
		open = c.replies.wait()
		_ = c.SetReadDeadline(time.Unix(1, 0)) // interrupts readAhead; a closed connection needs no interruption
		close(resumed)
	}()
	// Bound: the client reads its replies, or the writer disconnects it after stallTimeout.
	for {
		select {
		case <-resumed:
			c.wait(time.Time{})
			c.excusePauses()
			return open
		case <-time.After(pauseInterval):
		}
		exhausted := c.readAhead()
		if exhausted && c.replies.stalledFor() >= deadlockTimeout {
			c.reject(limitError(fmt.Sprintf(
				"the pipeline exceeds this server's memory for pipelines (%d MiB for all clients); read replies before sending more",
				c.server.cfg.Memory.maxAhead>>20)))
			<-resumed
			return false
		}
	}
}

// readAhead stores input until a read fails or the budget is exhausted, and reports whether it is exhausted. It ignores
// the error, because the next read of the socket returns it again.
func (c *conn) readAhead() (exhausted bool) {
	memory := c.server.cfg.Memory
	for {
		last := len(c.ahead) - 1
		if last < 0 || len(c.ahead[last]) == cap(c.ahead[last]) {
			if last >= 0 && memory.ahead.Load() >= memory.maxAhead { // the first chunk shows whether there is any input
				return true
			}
			memory.ahead.Add(smallBuffer)
			c.ahead, last = append(c.ahead, make([]byte, 0, smallBuffer)), last+1
		}
		chunk := c.ahead[last]
		n, err := c.Read(chunk[len(chunk):cap(chunk)])
		c.ahead[last] = chunk[:len(chunk)+n]
		if err != nil {
			return false
		}
	}
}

// takeAhead moves stored input to the input buffer, and reports whether there was any.
func (c *conn) takeAhead() bool {
	for len(c.ahead) > 0 {
		n := copy(c.space(), c.ahead[0])
		c.took(n)
		if c.ahead[0] = c.ahead[0][n:]; len(c.ahead[0]) == 0 {
			c.dropAhead(1)
		}
		if n > 0 {
			return true
		}
	}
	return false
}

// dropAhead frees the first n chunks of stored input.
func (c *conn) dropAhead(n int) {
	c.server.cfg.Memory.ahead.Add(int64(-n * smallBuffer))
	clear(c.ahead[:n])
	if c.ahead = c.ahead[n:]; len(c.ahead) == 0 {
		c.ahead = nil
	}
}

// limitError is the reason why a connection's remaining input is rejected.
type limitError string

func (e limitError) Error() string { return string(e) }

// reject sends an error in place of the reply to the next command, and discards all further input. It returns when the
// client has stopped writing, because until then the client may be unable to read the error. The caller must then close
// the connection.
func (c *conn) reject(reason limitError) {
	cfg := &c.server.cfg
	cfg.Metrics.cut()
	c.server.rejections.Warn().Err(reason).Stringer("client", c.RemoteAddr()).Msg("disconnecting a client that has exceeded a limit")
	c.drop(len(c.waiting()))
	c.dropAhead(len(c.ahead))
	if cfg.ErrorPrefix != "" {
		c.replies.send(&buffer{bytes: []byte(cfg.ErrorPrefix + string(reason) + "\r\n")})
	}
	discarded := make([]byte, smallBuffer)
	for began := time.Now(); time.Since(began) < stallTimeout; {
		c.wait(time.Now().Add(lingerTimeout))
		if _, err := c.Conn.Read(discarded); err != nil {
			return
		}
	}
}
