package door

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
)

const (
	// maxReadAhead is how many bytes a client may send after a blocking command without delaying the detection of its
	// disconnect.
	maxReadAhead = 1 << 20
	// watchDelay is how long a blocking command may run before the connection watches for a disconnect. Most pops of a
	// busy queue find an element sooner, and watching would cost more than the pop.
	watchDelay = 20 * time.Millisecond
	// blockedAfter is when a blocking command counts as blocked, even if its session does not know yet whether it will
	// have to wait. TCP does not show whether a client has left or has only closed its sending side. The former must not
	// take an element that arrives later, and the latter expects a reply to each command that does not block. The end of
	// the input therefore cancels a command only once it is blocked.
	blockedAfter = time.Second
	// halfCloseWithin is how soon after a command the input must end for blockedAfter to apply. A client closes its
	// sending side right after its last command. One that first waits for the reply has most likely left.
	halfCloseWithin = 2 * watchDelay
)

// await runs a blocking command (see Run.Wait), and reports whether the connection stays open.
func (c *conn) await(wait func(ctx context.Context) (reply []byte)) bool {
	ctx, gone := context.WithCancel(c.account.Attach(c.life))
	defer gone()
	c.blocked.Store(true)
	defer c.blocked.Store(false)
	w := &watcher{conn: c, gone: gone, began: time.Now(), leaveRoom: sync.OnceFunc(c.admission.Detach())}
	defer w.leaveRoom()
	if c.deferred.blocking { // the event loop has sent the first attempt
		w.began = c.latest.began
	}
	c.watcher = w
	defer c.stopWatching()
	stopTimer := context.AfterFunc(c.server.watchDelays.After(time.Now()), w.start)
	defer stopTimer()
	if c.closing() {
		gone()
	} else if c.parking.interrupted() {
		w.noteEnd()
	}
	if time.Since(w.began) >= watchDelay {
		w.start()
	}
	reply := wait(ctx)
	quota.From(ctx).Force(cap(reply)) // so that it counts as unread
	c.replies.send(&buffer{bytes: reply, ended: c.account.Settle(cap(reply))})
	c.replied(true)
	return ctx.Err() == nil || reply != nil && !w.broken.Load() && !c.closing()
}

// closing reports whether the server, as opposed to the client, is ending the connection.
func (c *conn) closing() bool { return c.stop.Load() || c.isClosed.Load() || c.life.Err() != nil }

// WatchClient declares that the command is blocked, so that the end of the client's input cancels it at once. A session
// calls it during Run.Wait.
func (c *conn) WatchClient() {
	if w := c.watcher; w != nil {
		w.leaveRoom()
		w.blocked.Store(true)
		if w.ended.Load() {
			w.gone()
		}
		w.start()
	}
}

// watcher keeps reading during a blocking command, to notice if the client disconnects. If the client sends more than
// maxReadAhead bytes, a disconnect is only noticed when the reply is written.
type watcher struct {
	conn  *conn
	gone  func()
	began time.Time // of the command

	leaveRoom func() // ends the command's admission, which a blocked command does not need

	blocked atomic.Bool // see WatchClient
	ended   atomic.Bool // the client will send no more, but may still be reading
	broken  atomic.Bool // the connection has failed

	once    sync.Once
	stopped chan struct{} // closed when the reader has returned; nil if it has not started
}

func (w *watcher) start() {
	w.once.Do(func() {
		w.stopped = make(chan struct{})
		go w.read()
	})
}

func (w *watcher) read() {
	defer close(w.stopped)
	c := w.conn
	c.compact()
	for c.in == nil || len(c.in.bytes) < cap(c.in.bytes) || cap(c.in.bytes) < maxReadAhead && c.grow() == nil {
		err := c.readSome()
		if c.mayBeHalfClosed(err) {
			w.noteEnd()
			return
		}
		if err != nil {
			w.broken.Store(true)
			w.gone()
			return
		}
	}
}

// mayBeHalfClosed reports whether the client may still be reading after a read has failed with err.
func (c *conn) mayBeHalfClosed(err error) bool {
	if t := tunnelOf(c); t != nil && !t.InputEnded() {
		return false
	}
	return errors.Is(err, io.EOF)
}

// noteEnd records the end of the client's input, and cancels the command as soon as it is blocked.
func (w *watcher) noteEnd() {
	w.ended.Store(true)
	w.conn.noteInputEnd()
	if left := w.conn.halfCloseGrace(w.began); left > 0 && !w.blocked.Load() {
		time.AfterFunc(left, w.gone)
	} else {
		w.gone()
	}
}

// noteInputEnd records when the end of the client's input was first noticed.
func (c *conn) noteInputEnd() {
	now := time.Now()
	c.inputEnd.CompareAndSwap(nil, &now)
}

// halfCloseGrace returns how much longer a command that is not known to be blocked may run. It must follow
// noteInputEnd.
func (c *conn) halfCloseGrace(began time.Time) time.Duration {
	t := tunnelOf(c)
	if certain := t != nil && t.InputEnded(); !certain && c.inputEnd.Load().Sub(began) > halfCloseWithin {
		return 0
	}
	return blockedAfter - time.Since(began)
}

// stopWatching returns when the watcher no longer uses the connection.
func (c *conn) stopWatching() {
	w := c.watcher
	c.watcher = nil
	w.once.Do(func() {}) // a timer that has just fired must not start the reader
	if w.stopped != nil {
		_ = c.SetReadDeadline(time.Unix(1, 0)) // a closed connection needs no interruption
		<-w.stopped
		c.wait(time.Time{})
	}
}
