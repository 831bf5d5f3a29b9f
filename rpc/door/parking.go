package door

import (
	"context"
	"sync/atomic"
	"time"
)

// One party at a time may use the buffers and the session of a connection:
//
//   - Its goroutine, until that parks.
//   - Nobody, while the connection is idle in its event loop.
//   - The loop, from an event until it has submitted the run's operations.
//   - Whoever completes or abandons those operations.
//
// The last two either make the connection idle again or wake the goroutine, which continues where they have stopped.

// asyncSession is a Session that can execute some runs without blocking. A run that Start has begun is ended either by
// Finish or by Serve, with the same arguments.
type asyncSession interface {
	// Start is the first half of Serve. It passes the operations of the commands, if there are any, to the method Defer
	// of its connection. It reports false if Serve must continue the run at once.
	Start(ctx context.Context, in []byte, r *Run) bool
	// Finish is the second half, for a run whose operations have all succeeded. It sets neither r.Close nor r.Wait. It
	// reports false if Serve must continue the run.
	Finish(r *Run) (taken int, ok bool)
}

// The bits of parking.state.
const (
	idle        = 1 << iota // the connection is parked, and nobody uses it
	unread                  // input may have arrived while somebody was using the connection
	interrupted             // the connection is ending, and must not become idle again
)

// parking is the state of a connection in its event loop.
type parking struct {
	state atomic.Uint32
	wake  chan struct{} // buffered; passes the connection back to its goroutine

	disabled bool // the connection never parks
	session  asyncSession
	loop     *eventLoop // nil until the connection parks for the first time
	id       int32
	panicked bool // the session is unusable
}

func (p *parking) interrupted() bool { return p.state.Load()&interrupted != 0 }

// park lets an event loop serve the connection, if it is idle. It reports true when there is work for the connection's
// goroutine, and false if the goroutine must wait for input itself.
func (c *conn) park() (hasWork bool) {
	p := &c.parking
	if p.disabled || p.interrupted() || !c.atRest() || (c.transport != nil && !c.received) {
		return false
	}
	if p.loop == nil {
		p.session, _ = c.session.(asyncSession)
		p.disabled = p.session == nil || c.descriptor() == nil
		if !p.disabled {
			p.disabled = c.server.loops.join(c) != nil
		}
		if p.disabled {
			return false
		}
	}
	p.state.And(^uint32(unread))
	usable := c.readAvailable()
	if usable && c.in == nil {
		c.becomeIdle()
		<-p.wake
	}
	return c.in != nil || p.panicked
}

// atRest reports whether the connection has no input that it has not executed, and expects no rest of a command.
func (c *conn) atRest() bool { return c.in == nil && c.skip == 0 && len(c.ahead) == 0 }

// leaveLoop releases what the connection has needed for parking.
func (c *conn) leaveLoop() {
	c.endDeferred()
	c.deferred.stopTimer()
	if c.parking.loop != nil {
		c.server.loops.leave(c)
	}
}

// readAvailable reads without waiting. It reports false if the connection's goroutine must take over, because the
// client is behind with its replies, more input may be waiting, or the read has failed. The next read then fails too.
func (c *conn) readAvailable() bool {
	r := &c.replies
	r.mu.Lock() // see readTLS
	defer r.mu.Unlock()
	if r.writing || r.err != nil {
		return false
	}
	space := c.space()
	n, err := c.readNow(space)
	c.took(n)
	return err == nil && n < len(space) && !c.behind()
}

// becomeIdle leaves the connection to its event loop.
func (c *conn) becomeIdle() {
	p := &c.parking
	for {
		before := p.state.Load()
		if before&interrupted != 0 {
			c.resume()
			return
		}
		parked := p.state.CompareAndSwap(before, idle)
		if !parked {
			continue
		}
		if before&unread == 0 {
			return
		}
		if err := p.loop.sockets.Repeat(c.descriptor(), p.id); err != nil {
			c.interrupt()
		}
		return
	}
}

// resume passes the connection to its goroutine.
func (c *conn) resume() { c.parking.wake <- struct{}{} }

// claim takes an idle connection, whose state becomes whenIdle. Otherwise it sets the bit whenBusy, and reports false.
func (p *parking) claim(whenIdle, whenBusy uint32) bool {
	for {
		before := p.state.Load()
		after := before | whenBusy
		if before == idle {
			after = whenIdle
		}
		changed := p.state.CompareAndSwap(before, after)
		if changed {
			return before == idle
		}
	}
}

// interrupt makes a parked goroutine notice that the connection has been closed or stopped. The run in progress, if
// any, is completed first.
func (c *conn) interrupt() {
	c.noteInputEnd()
	claimed := c.parking.claim(interrupted, interrupted)
	if claimed {
		c.resume()
	} else if c.deferred.request.Load() != nil {
		time.AfterFunc(watchDelay, c.abandonBlocking)
	}
}

// readInput is called by the event loop when input has arrived. If it reports true, the loop must call serveInput.
func (c *conn) readInput() bool {
	claimed := c.parking.claim(0, unread)
	if !claimed {
		return false
	}
	usable := c.readAvailable()
	if !usable {
		c.resume()
		return false
	}
	if c.in == nil {
		c.becomeIdle()
		return false
	}
	return true
}

// serveInput starts the commands that readInput has read.
func (c *conn) serveInput(l *eventLoop, now time.Time) {
	if c.mayBeLate(now) {
		c.resume()
		return
	}
	c.renewDeadline(now)
	c.beginRun()
	started := c.startRun()
	switch {
	case !started:
		c.resume()
	case len(c.deferred.ops) == 0:
		c.finishRun(c.buildReplies())
	default:
		c.submitDeferred(l)
	}
}

func (c *conn) startRun() (started bool) {
	defer c.catchPanic()
	// Start has no slow commands. If Serve continues the run, it may take a command however late it begins, because a
	// run that takes nothing is not repeated until more input arrives.
	run, slow := &c.latest.run, c.latest.run.slow
	run.slow = 0
	started = c.parking.session.Start(c.latest.ctx, c.waiting(), run)
	run.slow, run.started = slow, false
	return started
}

// buildReplies returns the replies of a run whose operations have been answered, or nil if that would need waiting.
func (c *conn) buildReplies() *buffer {
	defer c.catchPanic()
	for i := range c.deferred.answers {
		if a := &c.deferred.answers[i]; a.Err != nil || a.Result.Replaced != nil { // Complete has work to do
			return nil
		}
	}
	c.endDeferred()
	taken, finished := c.parking.session.Finish(&c.latest.run)
	if !finished {
		return nil
	}
	return c.endRun(taken)
}

// finishRun sends the result of buildReplies, and leaves the connection to its event loop or, if input remains, to its
// goroutine.
func (c *conn) finishRun(replies *buffer) {
	if replies == nil {
		c.resume()
		return
	}
	c.replies.send(replies)
	c.replied(true)
	if c.atRest() {
		c.becomeIdle()
	} else {
		c.resume()
	}
}

// catchPanic must be deferred. It confines a panic of the session to its connection.
func (c *conn) catchPanic() {
	if p := recover(); p != nil {
		c.logPanic(p)
		c.parking.panicked = true
	}
}
