package env

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Lapsing is a set of addresses, each with an expiry time. The set is almost always empty, and a lookup then costs only
// one atomic load of Count.
type Lapsing struct {
	Count atomic.Int32 // len(until)
	mu    sync.Mutex
	until map[string]time.Time
	last  time.Time // the latest expiry time
}

// Add adds an address that expires at the time until. It reports whether the address was absent or expired before.
func (l *Lapsing) Add(addr string, now, until time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.until == nil {
		l.until = make(map[string]time.Time)
	}
	old, ok := l.until[addr]
	if !ok { // Has empties the set only when all addresses have expired, which under churn may never happen.
		maps.DeleteFunc(l.until, func(_ string, expiry time.Time) bool { return !now.Before(expiry) })
	}
	l.until[addr] = until
	if until.After(l.last) {
		l.last = until
	}
	l.Count.Store(int32(len(l.until)))
	return !ok || !now.Before(old)
}

// Drop removes an address from the set.
func (l *Lapsing) Drop(addr string) {
	if l.Count.Load() == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.until, addr)
	l.Count.Store(int32(len(l.until)))
}

// Has reports whether an address is in the set and has not expired.
func (l *Lapsing) Has(addr string, now time.Time) bool {
	if l.Count.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !now.Before(l.last) {
		clear(l.until)
		l.Count.Store(0)
	}
	until, ok := l.until[addr]
	return ok && now.Before(until)
}

// All returns the addresses that have not expired, sorted.
func (l *Lapsing) All(now time.Time) (addrs []string) {
	if l.Count.Load() == 0 {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.until)), func(addr string) bool { return !now.Before(l.until[addr]) })
}
