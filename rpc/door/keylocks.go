package door

import (
	"context"
	"fmt"
	"sync"
)

// keyLocks serializes the updates of each key in arrival order. Without it, many workers on one queue would keep
// invalidating each other's reads.
type keyLocks struct {
	mu    sync.Mutex
	byKey map[string]*keyLock
}

type keyLock struct {
	users int           // that have it or wait for it
	free  chan struct{} // a token
}

// lock waits for the lock of a key. The caller releases it by calling done.
func (t *keyLocks) lock(ctx context.Context, key string) (done func(), err error) {
	t.mu.Lock()
	l := t.byKey[key]
	if l == nil {
		l = &keyLock{free: make(chan struct{}, 1)}
		l.free <- struct{}{}
		t.byKey[key] = l
	}
	l.users++
	t.mu.Unlock()
	leave := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if l.users--; l.users == 0 {
			delete(t.byKey, key)
		}
	}
	select {
	case <-l.free:
		return func() {
			l.free <- struct{}{}
			leave()
		}, nil
	case <-ctx.Done():
		leave()
		return nil, fmt.Errorf("%w: %w", ErrBusy, ctx.Err())
	}
}
