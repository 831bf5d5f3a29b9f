package serve

import (
	"math"
	"slices"
	"sync"
)

// flights holds the messages of batches whose responses have not been counted yet. See replicas.go.
type flights struct {
	mu      sync.Mutex
	batches uint64 // the number of the latest batch
	open    []flight
	waiters []flightWaiter
}

// flight is a message in flight.
type flight struct {
	message *exchange // whose field flight is the position in flights.open
	addr    string
	batch   uint64
}

// flightWaiter waits until some replica has responded to all batches up to a number.
type flightWaiter struct {
	through uint64
	wake    func()
}

// begin registers the messages of a batch, before any of them is sent.
func (f *flights) begin(messages []*exchange) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.batches++
	for _, m := range messages {
		m.flight = len(f.open)
		f.open = append(f.open, flight{m, m.member.Addr, f.batches})
	}
}

// end removes a message, and returns the functions of the waiters that the caller must wake.
func (f *flights) end(m *exchange) (wake []func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	ended, last := f.open[m.flight], len(f.open)-1
	f.open[last].message.flight = m.flight
	f.open[m.flight], f.open[last] = f.open[last], flight{}
	f.open = f.open[:last]
	if len(f.waiters) == 0 {
		return nil
	}
	oldest := uint64(math.MaxUint64)
	for _, other := range f.open {
		if other.addr == ended.addr {
			oldest = min(oldest, other.batch)
		}
	}
	f.waiters = slices.DeleteFunc(f.waiters, func(w flightWaiter) bool {
		due := ended.batch <= w.through && w.through < oldest
		if due {
			wake = append(wake, w.wake)
		}
		return due
	})
	return wake
}

// latest returns the number of the latest batch.
func (f *flights) latest() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.batches
}

// behind returns the replicas that have not responded to all batches up to a number.
func (f *flights) behind(through uint64) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.behindLocked(through)
}

func (f *flights) behindLocked(through uint64) (addrs []string) {
	for _, m := range f.open {
		if m.batch <= through && !slices.Contains(addrs, m.addr) {
			addrs = append(addrs, m.addr)
		}
	}
	return addrs
}

// await arranges for a call of wake when fewer than so many replicas are behind. It reports false, and does nothing, if
// that is already the case. Every message ends, so a waiter that has given up need not be removed.
func (f *flights) await(through uint64, behind int, wake func()) (waits bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	waits = len(f.behindLocked(through)) >= behind
	if waits {
		f.waiters = append(f.waiters, flightWaiter{through, wake})
	}
	return waits
}
