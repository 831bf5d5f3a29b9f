package door

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/chordkv/chord/rpc/internal/epoll"
)

// A goroutine that waits for input, and then for the ring, is woken twice per command. Those wake-ups and the cache
// misses on its stack cost more than the command. An event loop avoids them: it reads all connections that have input,
// lets their sessions start the commands, and sends the operations of all of them as one batch. The goroutine that
// delivers a connection's last response also writes its replies.
//
// A loop never blocks. Whatever may block, such as a retry, a large value or an uncommon command, continues on the
// connection's own goroutine. See docs/decisions/0038-event-loops.md.

// eventLoops holds the loops of a Server. A loop exists only while it has connections.
type eventLoops struct {
	mu    sync.Mutex
	loops []*eventLoop // nil where no loop is running
	next  int
}

// eventLoop serves parked connections.
type eventLoop struct {
	cfg     *Config
	sockets epoll.Poller
	stopped chan struct{}

	mu     sync.Mutex
	conns  map[int32]*conn
	lastID int32

	// These fields belong to the loop's goroutine.
	ready     []*conn
	batcher   *Batcher // of the gathered requests
	gatherers [requestClasses]gatherer
	alarm     time.Time // as last passed to WakeAfter
}

// join adds a connection to one of the loops.
func (ls *eventLoops) join(c *conn) error {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if ls.loops == nil {
		// Fewer loops make larger batches, and a command needs more time in the rest of the server than in its loop.
		ls.loops = make([]*eventLoop, max(runtime.GOMAXPROCS(0)/2, 1))
	}
	ls.next = (ls.next + 1) % len(ls.loops)
	if ls.loops[ls.next] == nil {
		sockets, err := epoll.For(c.descriptor())
		if err != nil {
			return err
		}
		l := &eventLoop{cfg: &c.server.cfg, sockets: sockets, stopped: make(chan struct{}), conns: make(map[int32]*conn)}
		ls.loops[ls.next] = l
		go l.run()
	}
	p := &c.parking
	p.loop = ls.loops[ls.next]
	p.id = p.loop.add(c)
	return p.loop.sockets.Add(c.descriptor(), p.id)
}

// leave removes a connection from its loop, and stops the loop if that was its last connection.
func (ls *eventLoops) leave(c *conn) {
	l := c.parking.loop
	ls.mu.Lock()
	left := l.remove(c.parking.id)
	for i := range ls.loops {
		if left == 0 && ls.loops[i] == l {
			ls.loops[i] = nil
		}
	}
	ls.mu.Unlock()
	if left == 0 {
		_ = l.sockets.Close() // an epoll descriptor holds no data
		<-l.stopped
	}
}

// add returns the ID for the events of a new connection. IDs are not reused soon, because an event can outlive its
// connection.
func (l *eventLoop) add(c *conn) int32 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lastID++
	for l.conns[l.lastID] != nil || l.lastID == epoll.TimerID {
		l.lastID++
	}
	l.conns[l.lastID] = c
	return l.lastID
}

// remove returns the number of connections that are left.
func (l *eventLoop) remove(id int32) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, id)
	return len(l.conns)
}

func (l *eventLoop) run() {
	defer close(l.stopped)
	for {
		events, err := l.sockets.Wait()
		if err != nil {
			return
		}
		l.mu.Lock()
		for _, e := range events {
			l.ready = append(l.ready, l.conns[e.ID])
		}
		l.mu.Unlock()
		// A system call evicts the parser from the CPU's caches, so all reads come first.
		withInput := l.ready[:0]
		for i, c := range l.ready {
			switch {
			case c == nil:
			case events[i].Closed:
				c.interrupt()
			default:
				if hasInput := c.readInput(); hasInput {
					withInput = append(withInput, c)
				}
			}
		}
		now := time.Now()
		for _, c := range withInput {
			c.serveInput(l, now)
		}
		clear(l.ready)
		l.ready = l.ready[:0]
		l.flush(false)
	}
}

// submit adds a request to the next batch of its class.
func (l *eventLoop) submit(b *Batcher, r *timedRequest, now time.Time) {
	if b != l.batcher {
		l.flush(true)
	}
	l.batcher = b
	l.gatherers[r.pace.class].add(&r.request, &r.pace, now)
}

// flush sends the batches that are due, or all of them. It sets the alarm for those that remain.
func (l *eventLoop) flush(all bool) {
	now := time.Now()
	var alarm time.Time
	for i := range l.gatherers {
		switch g := &l.gatherers[i]; {
		case len(g.requests) == 0:
		case all || g.due(now):
			f := g.next
			l.send(f, g.take(now))
		case alarm.IsZero() || g.deadline.Before(alarm):
			alarm = g.deadline
		}
	}
	if !alarm.IsZero() && !alarm.Equal(l.alarm) {
		l.alarm = alarm
		l.sockets.WakeAfter(time.Until(alarm))
	}
}

// send survives a panic, as a connection's goroutine does. The unanswered requests then fail at their deadlines.
func (l *eventLoop) send(f *flight, requests []*request) {
	defer func() {
		if p := recover(); p != nil {
			l.cfg.Metrics.panicked()
			l.cfg.Log.Error().Str("panic", fmt.Sprint(p)).Bytes("stack", debug.Stack()).Msg("a batch of operations panicked")
		}
	}()
	l.batcher.send(f.ctx, func() {}, requests)
	clear(requests)
}
