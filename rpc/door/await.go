package door

import (
	"context"
	"sync"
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
)

// await runs a blocking command (see Run.Wait), and reports whether the connection stays open.
func (c *conn) await(wait func(ctx context.Context) (reply []byte)) bool {
	ctx, gone := context.WithCancel(c.account.Attach(c.life))
	defer gone()
	c.blocked.Store(true)
	defer c.blocked.Store(false)
	c.watcher = &watcher{conn: c, gone: gone}
	defer c.stopWatching()
	stopTimer := context.AfterFunc(c.server.watchDelays.After(time.Now()), c.watcher.start)
	defer stopTimer()
	if c.deferred.blocking && time.Since(c.latest.began) >= watchDelay { // the event loop has sent the first attempt
		c.watcher.start()
		if c.parking.interrupted() {
			gone()
		}
	}
	reply := wait(ctx)
	quota.From(ctx).Force(cap(reply)) // so that it counts as unread
	c.replies.send(&buffer{bytes: reply, ended: c.account.Settle(cap(reply))})
	return ctx.Err() == nil
}

// WatchClient starts watching for a disconnect without the usual delay. A session calls it from Run.Wait when it knows
// that the command will block.
func (c *conn) WatchClient() {
	if c.watcher != nil {
		c.watcher.start()
	}
}

// watcher keeps reading during a blocking command, to notice if the client disconnects. If the client sends more than
// maxReadAhead bytes, a disconnect is only noticed when the reply is written.
type watcher struct {
	conn *conn
	gone func()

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
	for c.in == nil || len(c.in.bytes) < cap(c.in.bytes) || cap(c.in.bytes) < maxReadAhead && c.grow() == nil {
		if err := c.readSome(); err != nil {
			w.gone()
			return
		}
	}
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
