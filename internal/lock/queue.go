package lock

import (
	"context"
	"sync"

	"github.com/chordkv/chord/internal/clienterr"
)

// Queues orders a client's concurrent calls of Acquire, by key. Only the first call in a queue contacts the ring, so
// the cost of a release does not depend on the number of waiters.
//
// A call leaves its queue when it acquires the lock, not when it releases the lock. The next call therefore learns of
// the release in the same way as other clients do, and a client with a long queue cannot starve them.
type Queues struct {
	mu    sync.Mutex
	byKey map[string]*queue
}

// queue holds the calls that wait for one lock.
type queue struct {
	front chan struct{} // a semaphore that the first call holds

	// These fields are guarded by Queues.mu.
	calls   int
	failure error // why the latest attempt has failed; nil if there was none, or if it has acquired the lock
}

// enter waits until the caller is first in the key's queue. Unless enter fails, the caller must call leave.
func (l *Queues) enter(ctx context.Context, key string) (leave func(), err error) {
	q := l.join(key)
	select {
	case q.front <- struct{}{}:
		return func() {
			<-q.front
			_ = l.exit(key)
		}, nil
	case <-ctx.Done():
		return nil, clienterr.Combine(ctx.Err(), l.exit(key))
	}
}

// report records the outcome of the first call's attempt, so that the other calls can say why they have timed out.
func (l *Queues) report(key string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byKey[key].failure = err
}

func (l *Queues) join(key string) *queue {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey == nil {
		l.byKey = make(map[string]*queue)
	}
	q := l.byKey[key]
	if q == nil {
		q = &queue{front: make(chan struct{}, 1)}
		l.byKey[key] = q
	}
	q.calls++
	return q
}

// exit removes a call from a queue, and returns the queue's latest failure.
func (l *Queues) exit(key string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	q := l.byKey[key]
	if q.calls--; q.calls == 0 {
		delete(l.byKey, key)
	}
	return q.failure
}
