package resp

import (
	"context"
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// maxWaitQueues limits the keys that a server's clients can block on. It is half of the server's limit on watches.
const maxWaitQueues = 5000

const errTooManyWaits redis.Error = "UNAVAILABLE this server's clients are already blocked on 5,000 keys, which is the limit"

// waitQueues holds the blocked clients of each key. One goroutine watches the key and wakes the first client, and each
// client that leaves wakes the next. An element therefore causes two reads of the key, however many clients wait. On
// one server, the client that has waited longest gets the element. Between servers, the fastest wins.
type waitQueues struct {
	keys *door.Keys

	mu    sync.Mutex
	byKey map[string]*waitQueue
	wait  int // clients
}

// waitQueue holds the clients that are blocked on one key.
type waitQueue struct {
	clients []*waiter // in order of arrival
	has     node.Form // the key's type as last reported by the watch; Plain if there is nothing to pop
	err     error     // why the watch has ended
	end     context.CancelFunc
}

// waiter is a blocked client. It is in the queue of each of its keys.
type waiter struct {
	keys   []string // in the ring
	form   node.Form
	queues []*waitQueue // of the keys
	wake   chan struct{}
}

// first returns the first client that waits for the key's current type, or nil.
func (l *waitQueue) first() *waiter {
	for _, w := range l.clients {
		if w.form == l.has {
			return w
		}
	}
	return nil
}

// wake wakes the first client if there is something to pop, or all clients if the watch has ended.
func (l *waitQueue) wake() {
	called := l.clients
	if w := l.first(); l.err == nil && w == nil {
		called = nil
	} else if l.err == nil {
		called = []*waiter{w}
	}
	for _, w := range called {
		select {
		case w.wake <- struct{}{}:
		default: // it is about to look
		}
	}
}

// busy reports whether a client is waiting for the key to hold that type.
func (l *waitQueues) busy(key string, form node.Form) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	its := l.byKey[key]
	return its != nil && slices.ContainsFunc(its.clients, func(w *waiter) bool { return w.form == form })
}

// waiting returns the number of blocked clients.
func (l *waitQueues) waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wait
}

// join appends a client to the queues of its keys. The caller must call leave, even after an error.
func (l *waitQueues) join(keys []string, form node.Form) (*waiter, error) {
	w := &waiter{keys: keys, form: form, wake: make(chan struct{}, 1)}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait++
	for _, key := range keys {
		its := l.byKey[key]
		if its == nil {
			if len(l.byKey) >= maxWaitQueues {
				return w, errTooManyWaits
			}
			its = l.open(key)
		}
		w.queues = append(w.queues, its)
		if n := len(its.clients); n == 0 || its.clients[n-1] != w { // a command may name a key twice
			its.clients = append(its.clients, w)
			its.wake() // those before may wait for something else
		}
	}
	return w, nil
}

// leave removes a client and wakes the next in each queue.
func (l *waitQueues) leave(w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wait--
	for i, its := range w.queues {
		its.clients = slices.DeleteFunc(its.clients, func(other *waiter) bool { return other == w })
		if len(its.clients) > 0 {
			its.wake()
			continue
		}
		its.end()
		if l.byKey[w.keys[i]] == its {
			delete(l.byKey, w.keys[i])
		}
	}
}

// turn returns the indexes of the keys from which the client may pop now.
func (l *waitQueues) turn(w *waiter) (ready []int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, its := range w.queues {
		switch {
		case its.err != nil:
			return nil, its.err
		case its.first() == w:
			ready = append(ready, i)
		}
	}
	return ready, nil
}

// open starts watching a key. The caller holds the lock.
func (l *waitQueues) open(key string) *waitQueue {
	ctx, end := context.WithCancel(door.Own(context.Background())) // each client's permissions are checked when it pops
	its := &waitQueue{end: end}
	if l.byKey == nil {
		l.byKey = make(map[string]*waitQueue)
	}
	l.byKey[key] = its
	go func() {
		// Start with the current value, because the key may have changed since the client read it.
		err := l.keys.Watch(ctx, []byte(key), node.Version{}, func(r node.Result) error {
			l.mu.Lock()
			defer l.mu.Unlock()
			if its.has = node.Plain; r.Found {
				its.has = r.Form
			}
			its.wake()
			return nil
		})
		l.mu.Lock()
		defer l.mu.Unlock()
		if its.err = err; l.byKey[key] == its {
			delete(l.byKey, key) // the next client starts a new watch
		}
		its.wake()
	}()
	return its
}
