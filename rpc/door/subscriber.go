package door

import (
	"sync"
	"time"
)

// Deliver is like Tell for a pub/sub message. A system call costs as much as a hundred deliveries, so the message may
// wait for Flush. From the first call on, the client may stop reading for longer than stallTimeout; see watchSubscriber.
func (c *conn) Deliver(n *Notice) {
	r := &c.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	r.subscriber.active = true
	r.addNotice(n)
}

// Flush makes the server's flusher write the delivered messages, together with any that arrive until it does.
func (c *conn) Flush() {
	r := &c.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.pending.list) > 0 && !r.subscriber.listed {
		r.subscriber.listed = true
		c.server.flusher.add(r)
	}
}

// Abort disconnects a subscriber that has missed messages, before it can get any later one. It does not block.
func (c *conn) Abort() {
	r := &c.replies
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.cutOff()
	}
}

// subscriberState is the part of replies that concerns pub/sub.
type subscriberState struct {
	active  bool // the client has had a message
	listed  bool // the flusher will visit it
	watched bool // a call of watchSubscriber is scheduled
}

// flusher writes the pending notices of a server's connections. It never waits for a timer or a client: a single message
// leaves at once, and batches keep growing while the flusher is busy with other connections.
type flusher struct {
	mu      sync.Mutex
	list    []*replies
	running bool
}

func (f *flusher) add(r *replies) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, r)
	if !f.running {
		f.running = true
		go f.run()
	}
}

func (f *flusher) run() {
	for list := f.take(); len(list) > 0; list = f.take() {
		for _, r := range list {
			r.mu.Lock()
			r.subscriber.listed = false
			r.sendPending()
			r.mu.Unlock()
		}
	}
}

// take empties the list. If it returns nothing, the goroutine must end.
func (f *flusher) take() (list []*replies) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list, f.list, f.running = f.list, nil, len(f.list) > 0
	return list
}

// subscriberCheck is the interval of watchSubscriber.
const subscriberCheck = stallTimeout / 6

// limitWrite limits the time for the write that is about to begin. The caller holds the lock.
func (r *replies) limitWrite() {
	deadline := r.progress.Add(r.writeTimeout)
	if stopping := r.writeTimeout < stallTimeout; r.subscriber.active && !stopping {
		deadline = time.Time{}
		if !r.subscriber.watched {
			r.subscriber.watched = true
			time.AfterFunc(subscriberCheck, r.watchSubscriber)
		}
	}
	_ = r.socket.SetWriteDeadline(deadline) // if it fails, so does the write
}

// watchSubscriber replaces the write deadline of a subscriber. As in Redis, a subscriber may be busy for any time. The
// backlogs of a few that never read again could leave no memory for the others, however, so stallTimeout still applies
// while memory is short.
func (r *replies) watchSubscriber() {
	r.mu.Lock()
	defer r.mu.Unlock()
	short := r.full() || r.memory.unread.Load() > r.memory.most/4*3
	switch {
	case !r.writing || r.err != nil:
		r.subscriber.watched = false
	case short && time.Since(r.progress) >= stallTimeout:
		r.cutOff()
	default:
		time.AfterFunc(subscriberCheck, r.watchSubscriber)
	}
}
