package serve

import (
	"sync"
	"sync/atomic"
	"time"
)

// heldValues counts the large values that writes in flight hold; see values.go.
type heldValues struct {
	needed   valueQueue
	gathered valueQueue
	reading  valueQueue
	spare    atomic.Int64
	backlog  replicaBacklog
	holdTime atomic.Int64 // about the longest time for which a recent turn has held needed values
}

// noteHold updates holdTime. It does not matter if a concurrent update is lost.
func (v *heldValues) noteHold(took time.Duration) {
	v.holdTime.Store(max(int64(took), v.holdTime.Load()/4*3))
}

// valueQueue hands out bytes in arrival order. A request that exceeds the limit by itself fits if nothing is held.
type valueQueue struct {
	contended atomic.Bool // waiting is not empty

	mu      sync.Mutex
	bytes   int
	waiting []valueWaiter
}

type valueWaiter struct {
	bytes int
	wake  func()
}

// hold reserves bytes and reports true, if they fit and nobody is waiting. Otherwise it queues wake, unless that is nil.
func (q *valueQueue) hold(bytes, limit int, wake func()) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 && q.fits(bytes, limit) {
		q.bytes += bytes
		return true
	}
	if wake != nil {
		q.waiting = append(q.waiting, valueWaiter{bytes, wake})
		q.contended.Store(true)
	}
	return false
}

// release frees bytes. It reserves the bytes of the waiters that now fit, and returns the functions that wake them.
func (q *valueQueue) release(bytes, limit int) (wake []func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes -= bytes
	for len(q.waiting) > 0 && q.fits(q.waiting[0].bytes, limit) {
		q.bytes += q.waiting[0].bytes
		wake = append(wake, q.waiting[0].wake)
		q.waiting[0] = valueWaiter{}
		q.waiting = q.waiting[1:]
	}
	q.contended.Store(len(q.waiting) > 0)
	return wake
}

func (q *valueQueue) fits(bytes, limit int) bool { return q.bytes == 0 || q.bytes+bytes <= limit }

// replicaBacklog counts bytes for each replica that has not responded yet.
type replicaBacklog struct {
	total  atomic.Int64 // lets the batches of an owner without a backlog skip the lock
	mu     sync.Mutex
	byAddr map[string]int
}

// add changes the count of a replica. bytes may be negative.
func (b *replicaBacklog) add(addr string, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byAddr == nil {
		b.byAddr = make(map[string]int)
	}
	b.total.Add(int64(bytes))
	b.byAddr[addr] += bytes
	if b.byAddr[addr] == 0 {
		delete(b.byAddr, addr)
	}
}

func (b *replicaBacklog) of(addr string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byAddr[addr]
}
