package resp

import (
	"context"
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// maxWaitQueues is for how many keys the clients of a process can wait at a time: half of the watches that it may have.
const maxWaitQueues = 5000

const errTooManyWaits redis.Error = "UNAVAILABLE the clients of this process wait for too many keys already"

// waitQueues are where clients stand that wait until a key has something for them. However many wait for a key, one task
// watches it and wakes the first; whoever leaves wakes the next. So an element costs two of them a look at the key, and
// of this process, the one gets it who has waited longest. Between processes, the fastest does.
type waitQueues struct {
	keys *door.Keys

	mu    sync.Mutex
	byKey map[string]*waitQueue
	wait  int // clients
}

// waitQueue is the clients that wait for one key.
type waitQueue struct {
	clients []*waiter // who came first is first
	has     node.Form // of the key, as far as the watch has told; plain: nothing to wait for
	err     error     // nobody watches any more
	end     context.CancelFunc
}

// waiter is a client that stands in line, for each of its keys.
type waiter struct {
	keys   []string // in the ring
	form   node.Form
	queues []*waitQueue // of the keys
	wake   chan struct{}
}

// first returns the first who waits for what the key has, nil if there is nobody.
func (l *waitQueue) first() *waiter {
	for _, w := range l.clients {
		if w.form == l.has {
			return w
		}
	}
	return nil
}

// wake wakes the first in line if there is something to get, and everybody if nobody watches any more.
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

// busy reports whether somebody waits until a key has a list, or a sorted set.
func (l *waitQueues) busy(key string, form node.Form) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	its := l.byKey[key]
	return its != nil && slices.ContainsFunc(its.clients, func(w *waiter) bool { return w.form == form })
}

// waiting returns how many clients there are.
func (l *waitQueues) waiting() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.wait
}

// join puts a client behind the others that wait until a key has something of this form. It has to leave, also after an
// error.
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

// leave wakes those who are first now.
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

// turn returns the keys that have something for a client whose turn it is.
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

// open begins to watch a key. The caller holds the lock.
func (l *waitQueues) open(key string) *waitQueue {
	ctx, end := context.WithCancel(door.Own(context.Background())) // each client is asked for its own rights when it looks
	its := &waitQueue{end: end}
	if l.byKey == nil {
		l.byKey = make(map[string]*waitQueue)
	}
	l.byKey[key] = its
	go func() {
		// From the beginning: the key may have changed since the client looked.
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
			delete(l.byKey, key) // who comes now may have better luck
		}
		its.wake()
	}()
	return its
}
