package resp

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/deadline"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// maxWaitQueues limits the keys that a server's clients can block on. It is half of the server's limit on watches.
const maxWaitQueues = 5000

const errTooManyWaits redis.Error = "UNAVAILABLE this server's clients are already blocked on 5,000 keys, which is the limit"

const (
	// The number of clients in a round is twice the number that the previous round has served, within these bounds.
	minRound = 16
	maxRound = 128
	// If the key has elements but a round got none, the owner has kept them for another server's clients. The next round
	// starts when the key changes, or else after a pause that doubles within these bounds.
	minRoundPause = 5 * time.Millisecond
	maxRoundPause = time.Second
)

// waitQueues holds the blocked clients of each key, in order of arrival. One goroutine watches the key. When the key
// has elements, the first client leads a round, which is one program with the attempts of the first few clients. Rounds
// continue for as long as they find elements. See turns for the order among servers.
type waitQueues struct {
	keys   *door.Keys
	server uint64 // identifies this server in tickets

	popTimeouts deadline.Source

	mu    sync.Mutex
	byKey map[queueName]*waitQueue
	idle  []*waitQueue // those of byKey that have no clients, oldest first; see idlequeues.go
	clock moment
	wait  int // clients

	trying atomic.Int32 // wide pops that are making their first attempts

	// See precedence.go.
	awaited awaitedKeys
	sources map[string]map[string]int32 // the number of blocked moves, by destination and source
}

// queueName identifies a queue. The readers of a stream have a queue of their own; see streamreads.go.
type queueName struct {
	key    string // in the ring
	stream bool
}

// waitQueue holds the clients that are blocked on one key.
type waitQueue struct {
	queueName
	clients []*waiter
	untried []*waiter // of a stream: the clients that have made no attempt since its last change
	end     context.CancelFunc

	// What the watch has reported last.
	known, found bool
	form         node.Form
	touched      moment

	// See precedence.go.
	written  moment        // when a command of this server last wrote the key
	wanted   moment        // a command waits until tried reaches it
	tried    moment        // the start of the last round that left no client with something to get
	progress chan struct{} // closed when a round ends or a client leaves; may be nil

	// See widepops.go.
	backlog bool      // the last round has served all its clients, or all of one group, and the key still exists
	claimed time.Time // until when the owner keeps a standing claim of this server
	missing moment    // the start of the last survey that did not find the key
	survey  *survey   // the latest, while it is in flight

	// While the queue has no clients.
	expiry      *time.Timer
	idleChanges int

	changed bool // the watch has reported a change since the last round started
	due     bool // a round should start
	running bool // a round is in flight
	size    int  // of the next round
	pause   time.Duration
	timer   *time.Timer // makes a round due after the pause
}

// waiter is a blocked client. It is in the queue of each of its keys.
type waiter struct {
	command *blockedCommand
	queues  []*waitQueue
	wake    chan struct{}

	inRound  bool // an attempt is in flight, so the client may neither leave nor try another key
	leaving  bool // it is finished as soon as that attempt has found nothing
	finished bool
	reply    []byte
	err      error
}

func (w *waiter) signal() { pace.Wake(w.wake) }

// first returns the first client that waits for the key's current type, or for any type if the key does not exist. Of a
// stream, it returns the first untried client.
func (q *waitQueue) first() *waiter {
	if q.stream {
		if len(q.untried) == 0 {
			return nil
		}
		return q.untried[0]
	}
	for _, w := range q.clients {
		if !q.found || w.command.Form == q.form {
			return w
		}
	}
	return nil
}

// schedule makes a round due.
func (q *waitQueue) schedule() {
	w := q.first()
	q.due = q.known || q.urgent()
	if w != nil && w.command.wide() && q.onlyAnnounces() {
		q.due = q.claimed.Before(w.command.deadlineFrom(w.command.began))
	}
	if w != nil && q.due {
		w.signal()
	}
}

// busy reports whether a client is waiting for the key to hold that type, and whether the key is known to hold it.
func (l *waitQueues) busy(key string, form node.Form) (busy, rightType bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.byKey[queueName{key: key}]
	if q == nil {
		return false, false
	}
	return slices.ContainsFunc(q.clients, func(w *waiter) bool { return w.command.Form == form }), q.found && q.form == form
}

// waiting returns the number of blocked clients.
func (l *waitQueues) waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wait
}

// join appends a client to the queues of its keys. The caller must call leave.
func (l *waitQueues) join(c *blockedCommand, keys []string) *waiter {
	w := &waiter{command: c, queues: make([]*waitQueue, 0, len(keys)), wake: make(chan struct{}, 1)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait++
	l.register(c, 1)
	for _, key := range keys {
		name := queueName{key, c.stream != nil}
		q := l.byKey[name]
		if (q == nil || q.isIdle()) && len(l.byKey)-len(l.idle) >= maxWaitQueues {
			w.err = errTooManyWaits
			l.remove(w)
			break
		} else if q == nil {
			q = l.open(name)
		}
		if n := len(q.clients); n == 0 || q.clients[n-1] != w { // a command may name a key twice
			l.enqueue(q, w)
		}
	}
	return w
}

// enqueue appends a client to one queue. The client needs another attempt, unless the watch has been open since before
// its first attempt and has reported nothing. The caller holds the lock.
func (l *waitQueues) enqueue(q *waitQueue, w *waiter) {
	c := w.command
	tried := q.known && q.touched <= c.arrived && (q.stream || q.isIdle() && !q.found) && !c.wide()
	if len(q.clients) == 0 {
		q.claimed = time.Time{}
		if c.wide() && c.claimed && q.touched <= c.arrived {
			q.claimed = c.deadlineFrom(c.began)
		}
	}
	l.unpark(q)
	w.queues, q.clients = append(w.queues, q), append(q.clients, w)
	if tried {
		return
	}
	if q.stream {
		q.untried = append(q.untried, w)
	}
	if q.first() == w { // the clients before it wait for another type
		q.schedule()
	}
}

// leave ends the wait of a client.
func (l *waitQueues) leave(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait--
	l.register(w.command, -1)
	l.remove(w)
}

// withdraw finishes a client with err. If an attempt for the client is in flight, withdraw waits for it, and an element
// that it has found takes precedence.
func (l *waitQueues) withdraw(w *waiter, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.stop(w, err); !w.finished; {
		l.mu.Unlock()
		<-w.wake
		l.mu.Lock()
	}
}

// stop is withdraw without the wait. The caller holds the lock.
func (l *waitQueues) stop(w *waiter, err error) {
	if !w.finished && !w.leaving {
		w.leaving, w.err = true, err
	}
	if !w.inRound {
		l.remove(w)
	}
}

// remove finishes a client and takes it out of its queues. The caller holds the lock.
func (l *waitQueues) remove(w *waiter) {
	w.finished = true
	w.signal()
	for _, q := range w.queues {
		q.advance()
		wasFirst := q.first() == w
		q.clients, q.untried = removeItem(q.clients, w), removeItem(q.untried, w)
		if len(q.clients) == 0 {
			l.park(q, len(w.queues))
		} else if wasFirst {
			q.schedule()
		}
	}
	w.queues = nil
}

// removeItem removes an item from a list. That takes constant time for the first item, which is the usual one to leave.
func removeItem[T any](list []*T, item *T) []*T {
	i := slices.Index(list, item)
	if i < 0 {
		return list
	}
	copy(list[1:], list[:i])
	list[0] = nil
	return list[1:]
}

// scheduleLater makes a round due after a pause, if the key still has elements by then. The caller holds the lock.
func (l *waitQueues) scheduleLater(q *waitQueue) {
	if q.timer != nil {
		q.timer.Stop()
	}
	if !q.found || len(q.clients) == 0 {
		return
	}
	q.pause = min(max(2*q.pause, minRoundPause), maxRoundPause)
	q.timer = time.AfterFunc(q.pause, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if q.found {
			q.schedule()
		}
	})
}

// open starts watching a key. The caller holds the lock.
func (l *waitQueues) open(name queueName) *waitQueue {
	ctx, end := context.WithCancel(door.Own(context.Background())) // see checkBlocking
	q := &waitQueue{queueName: name, end: end, size: minRound}
	if l.byKey == nil {
		l.byKey = make(map[queueName]*waitQueue)
	}
	l.byKey[name] = q
	go func() {
		// Start with the current value, because the key may have changed since the client read it.
		err := l.keys.Watch(ctx, []byte(q.key), node.Version{}, func(r node.Result) error {
			l.mu.Lock()
			defer l.mu.Unlock()
			news := q.known || r.Found // the first client has just told the owner that it waits
			q.known, q.found, q.form, q.pause = true, r.Found, r.Form, 0
			q.backlog = q.backlog && r.Found
			l.touch(q)
			if q.idleChanges++; q.isIdle() && q.idleChanges >= maxIdleChanges {
				l.close(q)
			}
			if q.stream {
				q.retryAll()
			}
			if news || q.stream {
				q.changed, q.claimed = true, time.Time{}
				q.schedule()
			}
			return nil
		})
		l.mu.Lock()
		defer l.mu.Unlock()
		l.close(q) // the next client starts a new watch
		for _, w := range slices.Clone(q.clients) {
			l.stop(w, err)
		}
	}()
	return q
}

// close stops watching a key. The caller holds the lock.
func (l *waitQueues) close(q *waitQueue) {
	l.unpark(q)
	if q.end(); q.timer != nil {
		q.timer.Stop()
	}
	if l.byKey[q.queueName] == q {
		delete(l.byKey, q.queueName)
	}
}
