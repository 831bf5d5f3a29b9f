package keylock

import (
	"context"
	"sync"
)

// Table holds the locks that are in use. It grants each lock in arrival order. The zero value is ready to use.
type Table struct {
	mu    sync.Mutex
	byKey map[string]*lock
}

type lock struct {
	users int           // the number of callers that hold the lock or wait for it
	held  chan struct{} // contains an element while the lock is held
}

// Lock waits for the lock of a key. If ctx ends while another caller holds it, Lock returns the error of ctx.
func (t *Table) Lock(ctx context.Context, key string) (unlock func(), err error) {
	l := t.enter(key)
	unlock = func() {
		<-l.held
		t.leave(key, l)
	}
	select {
	case l.held <- struct{}{}:
		return unlock, nil
	default:
	}
	select {
	case l.held <- struct{}{}:
		return unlock, nil
	case <-ctx.Done():
		t.leave(key, l)
		return nil, ctx.Err()
	}
}

func (t *Table) enter(key string) *lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byKey == nil {
		t.byKey = make(map[string]*lock)
	}
	l := t.byKey[key]
	if l == nil {
		l = &lock{held: make(chan struct{}, 1)}
		t.byKey[key] = l
	}
	l.users++
	return l
}

func (t *Table) leave(key string, l *lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l.users--
	if l.users == 0 {
		delete(t.byKey, key)
	}
}
