package door

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

const (
	// maxCommand is the most input that a connection buffers for one command.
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

// conn is a client connection. One goroutine reads, executes commands and writes replies. A second one takes over when
// a write would block. While the first goroutine is parked, an event loop does its work; see parking.go.
type conn struct {
	socket
	server  *Server
	session Session
	replies replies
	account *quota.Account // in the budget for reads
	latest  latestRun
	stop    atomic.Bool

	onReplied func(all bool) // see OnReplied

	parking  parking
	deferred deferredOps

	life      context.Context // ends when the server stops or disconnects the client
	dismissed atomic.Bool     // see Server.Disconnect
	blocked   atomic.Bool     // in await
	watcher   *watcher        // set during await

	inputEnd atomic.Pointer[time.Time] // see noteInputEnd

	heard     time.Time // when the client was last known to be connected; see checkClient
	abandoned bool      // the client is gone
	doubted   bool      // the client has waited for so long that only an acknowledged reply shows that it is there
	acked     uint64    // bytes that the client had acknowledged at the last check

	late lateInput

	admission load.Pipeline
	delayed   time.Time // when a command last had to wait for admission
	throttled bool      // the latest run has waited
	lagEnd    time.Time // see awaitTurnWithoutReply; zero after a reply

	readFD  func(fd uintptr) bool
	readErr error

	ahead [][]byte // input that follows in; see readAhead

	in      *buffer // nil unless there is unconsumed input
	dropped int     // the bytes at its start that have been consumed
	held    int     // bytes reserved in Memory for the first command
	need    int     // the session is not called until this much input is buffered
	skip    int64   // bytes of future input to discard
}

// latestRun is the state of a connection's latest run.
type latestRun struct {
	began   time.Time
	timeout context.Context // shared with other connections
	ctx     context.Context // timeout, with the account and the connection; see stopping
	run     Run             // set only during the run
	out     *buffer         // backs run.Out; nil between runs
	reads   int             // values that the next run may read

	needsClient bool // see Run.NeedsClient
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{server: s, latest: latestRun{reads: minReads}, account: s.cfg.Memory.reads.NewAccount()}
	c.socket.init(nc)
	c.admission.Client = s.admission.NewClient(load.Tolerance(s.cfg.Timeout))
	c.readFD, c.closed = c.read, c.interrupt
	c.parking.wake = make(chan struct{}, 1)
	c.replies.init(&c.socket, s.cfg.Memory, s.cfg.Metrics)
	return c
}

// stopReading makes the connection close once it has answered the commands already read.
func (c *conn) stopReading() {
	if !c.stop.Swap(true) {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // a connection that is closed does not mind
	}
	c.replies.shortenTimeout()
	c.interrupt()
}

// refuse sends the reason why the client is not served, and closes the connection.
func (c *conn) refuse(why string) {
	c.replies.send(&buffer{bytes: []byte(why)})
	c.leave()
}

// serve reads and executes commands until the connection ends.
func (c *conn) serve() {
	defer c.Close()
	defer func() {
		if p := recover(); p != nil {
			c.logPanic(p)
		}
	}()
	defer func() { c.drop(len(c.waiting())); c.dropAhead(len(c.ahead)) }()
	defer func() { c.account.Settle(0) }() // after a panic
	defer c.admission.End()
	c.session = c.server.cfg.Open(c)
	defer c.session.Close()
	defer c.leaveLoop()
	for {
		var err error
		if hasWork := c.park(); !hasWork {
			err = c.fill()
		}
		if reason, ok := err.(limitError); ok {
			c.reject(reason)
			c.leave()
			return
		}
		if err == nil {
			c.extendInput()
		}
		closes := c.work()
		c.admission.EndInput()
		switch {
		case closes, c.dismissed.Load(), c.stop.Load() && time.Since(c.latest.began) < lingerTimeout:
			c.leave()
			return
		case err != nil:
			c.replies.flush()
			c.refusePlaintext(err)
			return
		}
	}
}

// logPanic must be called by the deferred function that has recovered.
func (c *conn) logPanic(cause any) {
	c.server.cfg.Metrics.panicked()
	c.server.cfg.Log.Error().Str("panic", fmt.Sprint(cause)).Stringer("client", c.RemoteAddr()).Bytes("stack", debug.Stack()).
		Msg("a command panicked; closing its connection")
}

// renewDeadline sets the deadline of a run that starts now.
func (c *conn) renewDeadline(now time.Time) {
	c.latest.began = now
	if c.abandoned {
		now = c.heard
	}
	c.startTimeout(now)
}

func (c *conn) startTimeout(at time.Time) {
	if timeout := c.server.timeouts.After(at); timeout != c.latest.timeout {
		c.latest.timeout = timeout
		c.latest.ctx = c.account.Attach(context.WithValue(timeout, connKey{}, c))
	}
}

// beginRun prepares c.latest.run.
func (c *conn) beginRun() {
	l := &c.latest
	l.out = getBuffer()
	l.run = Run{Out: l.out.bytes, reads: l.reads, began: l.began, slow: c.server.cfg.Timeout / slowRun, admission: &c.admission}
}

// endRun drops the input that the run has taken, and returns its replies.
func (c *conn) endRun(taken int) (replies *buffer) {
	run, out := &c.latest.run, c.latest.out
	c.need, c.skip, out.bytes = run.Need, run.Skip, run.Out
	c.latest.reads, c.latest.needsClient = min(2*run.reads, maxReads), run.NeedsClient
	if len(run.Out) >= maxRunReplies { // the values are large, so the next run reads fewer
		c.latest.reads = max(run.reads/2, 1)
	}
	if len(run.Out) > 0 {
		c.lagEnd = time.Time{}
	}
	if run.Wait == nil {
		c.admission.End()
	}
	c.late.shown, c.late.size = c.late.consumed+int64(len(c.runInput())), 0
	c.latest.run, c.latest.out, c.admission.Exempt = Run{}, nil, false
	out.ended = c.account.Settle(cap(out.bytes))
	c.drop(taken)
	return out
}

// SendReplies sends the replies that a session has produced so far, frees the memory of the run, and waits until more
// commands may be executed. It takes ownership of out, and returns the context for the rest of the run. If it reports
// false, the session must close the connection without using its input again.
//
// The timeout starts again only if a command has been answered. A client that hears nothing for longer sends its
// commands again.
func (c *conn) SendReplies(out []byte, answered bool) (ctx context.Context, open bool) {
	timedOut := Expired(c.latest.ctx)
	c.latest.run.reads = minReads
	c.replies.send(&buffer{bytes: out, ended: c.account.Settle(cap(out))})
	c.replied(false)
	open = c.ready()
	if answered && !timedOut { // as between runs; see work
		c.checkClient(c.latest.run.NeedsClient)
		c.renewDeadline(time.Now())
		if c.admission.Backdated() && !c.answeredInTime(c.late.current, rawio.PeerOf(c.descriptor())) {
			c.backdate()
		}
	}
	return c.latest.ctx, open && !c.dismissed.Load()
}

// work executes the buffered commands. It first continues the run that an event loop has begun, if there is one. It
// reports whether the connection must be closed.
func (c *conn) work() (closes bool) {
	if c.parking.panicked {
		return true
	}
	for renew := true; ; {
		if c.latest.out == nil {
			if n := int(min(c.skip, int64(len(c.waiting())))); n > 0 {
				c.skip -= int64(n)
				c.drop(n)
			}
			if n := len(c.waiting()); n == 0 || n < c.need {
				return c.outlivedClient()
			}
			if open := c.prepareRun(renew); !open {
				return true
			}
		}
		if c.admission.MustYield() { // the deadline is already running, because the client may give up during this wait
			c.admission.Yield()
		}
		in, buffered := c.runInput(), len(c.waiting())
		taken := c.session.Serve(c.latest.ctx, in, &c.latest.run)
		run := c.latest.run
		// Each run has its own deadline until one times out. The rest of the input then fails, because the client may
		// have given up and sent it again. Commands with their own timeout are expected to take longer.
		renew = taken == buffered || !Expired(c.latest.ctx) || run.Wait != nil || run.OwnTimeout && !c.stop.Load()
		if !renew && c.admission.Backdated() { // the writes without a reply have not had their timeout yet
			renew = true
			if taken > 0 {
				c.admission.Stop(load.ErrLate)
			}
		}
		c.replies.send(c.endRun(taken))
		c.replied(run.Wait == nil)
		if c.admission.Parting() {
			c.replies.flush()
			closeWrite(c.Conn)
		}
		if run.Close || run.Wait != nil && !c.await(run.Wait) {
			return true
		}
		postponed, _ := c.admission.Postponed()
		incomplete := taken == 0 && run.Skip == 0 && !postponed && !c.admission.Redating()
		switch {
		case incomplete && len(in) == buffered:
			return c.outlivedClient()
		case incomplete: // the command ends behind the part of the input that the run could see
			c.need = max(c.need, len(in)+1)
		case run.Wait != nil, run.OwnTimeout:
			c.excusePauses()
		}
	}
}

// prepareRun waits until the next run may start, and begins it. Unless renew is set, the run keeps the deadline of the
// previous one. prepareRun reports false if the connection must be closed.
func (c *conn) prepareRun(renew bool) (open bool) {
	if ready := c.ready(); !ready || c.dismissed.Load() {
		return false
	}
	if renew {
		c.awaitTurn()
		c.dateRun()
	} else {
		c.admission.Date(load.OnTime)
		if postponed, awaited := c.admission.Postponed(); postponed && !awaited { // it may have its own timeout
			c.awaitTurnWithoutReply()
		}
	}
	if c.outlivedClient() || c.dismissed.Load() {
		return false
	}
	c.admission.Exempt = !renew
	c.beginRun()
	return true
}

// leave half-closes the connection before closing it, so that the last replies reach the client.
func (c *conn) leave() {
	c.replies.flush()
	c.stop.Store(true)
	linger(c.Conn)
	_ = c.Close()
}

// linger ends the output of a connection, and discards its input until the client closes it or lingerTimeout passes.
func linger(nc net.Conn) {
	if closed := closeWrite(nc); closed {
		_ = nc.SetReadDeadline(time.Now().Add(lingerTimeout))
		_, _ = io.Copy(io.Discard, nc)
	}
}

// closeWrite ends the output of a connection, and reports whether that was possible.
func closeWrite(nc net.Conn) bool {
	half, ok := nc.(interface{ CloseWrite() error })
	return ok && half.CloseWrite() == nil
}
