package load

import "time"

// A long link causes latency that no limit cures, so the target includes it. The latency of admitted work cannot reveal
// that part, because the clients of other servers fill the same queues at the owners.

const (
	// roundTrips is how often a command crosses the network: to its owner, to a replica, and once more if it reads first.
	roundTrips = 3
	// maxRoundTrip keeps the target below the timeout of an attempt.
	maxRoundTrip = 300 * time.Millisecond
	// maxCreep is how fast the base latency can rise under overload, which also slows down the measurement.
	maxCreep = 3 * time.Millisecond
)

// distance says when to measure the network again. That happens only while there is work.
type distance struct {
	roundTrip func() time.Duration
	next      time.Duration
}

// SetDistance sets the function that returns the round-trip time to the farthest server. Without it, the Admission
// assumes a local network. Call it before the first request.
func (a *Admission) SetDistance(roundTrip func() time.Duration) { a.distance.roundTrip = roundTrip }

// watchDistance starts a measurement if one is due. The function may need locks that a client's goroutine holds.
func (a *Admission) watchDistance(now time.Duration) {
	if d := &a.distance; d.roundTrip != nil && now >= d.next {
		d.next = now + time.Second
		go a.measureDistance()
	}
}

func (a *Admission) measureDistance() {
	base := roundTrips * min(a.distance.roundTrip(), maxRoundTrip)
	now := a.lock()
	defer a.mu.Unlock()
	switch l := &a.limiter; {
	case base < l.base, !a.history.lately(now):
		l.base = base
	case l.limit <= ordinary: // the link may really have become longer
		l.base = min(base, l.base+maxCreep)
	}
}
