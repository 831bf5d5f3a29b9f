package resp

import "time"

// A worker usually blocks on the same key again as soon as it has handled a job. A queue without clients
// therefore keeps its watch for a while, which saves a lookup, a new stream and an attempt for every job.

const (
	// idleTimeout is how long a queue without clients keeps its watch.
	idleTimeout = 10 * time.Second
	// maxIdleChanges ends the watch sooner if the key is busy and nobody blocks, because each change costs a message.
	maxIdleChanges = 16
	// maxIdleQueues limits the watches of keys that are used only once, such as the reply lists of remote calls.
	maxIdleQueues = 256
	// maxIdleKeys is how far the keys of one command can raise that limit. The watches of all queues must fit in the
	// server's limit; see maxWaitQueues.
	maxIdleKeys = 4096
)

// moment is a logical time. It advances whenever a key may have changed, or the last client leaves a queue.
type moment uint64

// now returns the current moment. A client calls it before its first attempt, so that join can tell whether the
// attempt's result still holds.
func (l *waitQueues) now() moment {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.clock
}

// touch records that earlier attempts on the queue's key are out of date. The caller holds the lock.
func (l *waitQueues) touch(q *waitQueue) {
	l.clock++
	q.touched = l.clock
}

// park keeps the watch of a queue that its last client has left. keys is the number of that client's keys, all of which
// it will need again. The caller holds the lock.
func (l *waitQueues) park(q *waitQueue, keys int) {
	if l.byKey[q.queueName] != q { // its watch has failed
		return
	}
	if len(l.idle) >= maxIdleQueues+min(keys-1, maxIdleKeys) {
		l.close(l.idle[0])
	}
	l.touch(q) // a client that has found the queue busy has made no attempt
	l.idle, q.idleChanges, q.tried = append(l.idle, q), 0, l.clock
	var expiry *time.Timer
	expiry = time.AfterFunc(idleTimeout, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if q.expiry == expiry {
			l.close(q)
		}
	})
	q.expiry = expiry
}

// unpark removes a queue from the idle ones, if it is among them. The caller holds the lock.
func (l *waitQueues) unpark(q *waitQueue) {
	if !q.isIdle() {
		return
	}
	q.expiry.Stop()
	q.expiry, q.due, q.size, q.pause = nil, false, minRound, 0
	l.idle = removeItem(l.idle, q)
}

func (q *waitQueue) isIdle() bool { return q.expiry != nil }
