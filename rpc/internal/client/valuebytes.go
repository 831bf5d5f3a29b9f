package client

import (
	"math"
	"sync"
	"time"
)

// The admission of each server starts with room for megabytes, so that a long link is filled at once. A program with
// many clients or servers could therefore send more than the ring writes within the timeout of an attempt. The excess
// would wait in sockets, where no server can refuse it, and its outcome would become unknown. The program therefore
// throttles the servers that hold that excess, down to the two attempts that an admission always allows.

const (
	// freeValueBytes may be in flight before the ring has shown its rate.
	freeValueBytes = 8 << 20
	// valueQueueing is how long further values should wait behind each other. It is shorter than tolerance, because the
	// disks of a ring that they saturate also stall at times.
	valueQueueing = tolerance / 2
	// forgetLatency is the pause after which a server may be behind another link.
	forgetLatency = 5 * time.Second
)

// valueBytes compares the bytes of the values in flight with those that have recently been written. It ignores small
// values, which are limited by their number. The zero value is ready for use, and is safe for concurrent use.
type valueBytes struct {
	mu       sync.Mutex
	inFlight int64
	servers  int64 // that have values in flight

	// credit fades, so that it equals each server's rate times the sum of its shortest latency and valueQueueing.
	credit float64
	faded  time.Time
}

// serverValues is the part of one client's server. The lock of the valueBytes guards it.
type serverValues struct {
	inFlight int64
	shortest time.Duration // the latency of the fastest write, which includes the network's
	written  time.Time     // when the latest write ended
}

// programValues has the admitted attempts of all clients in this program, because they share its network.
var programValues valueBytes

// begin precedes an attempt with a value of the given size.
func (v *valueBytes) begin(s *serverValues, size int) {
	if size < minBulkValue {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.inFlight == 0 {
		v.servers++
	}
	v.inFlight += int64(size)
	s.inFlight += int64(size)
}

// end follows that attempt.
func (v *valueBytes) end(s *serverValues, size int, began time.Time, err error) {
	if size < minBulkValue {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.inFlight -= int64(size)
	s.inFlight -= int64(size)
	if s.inFlight == 0 {
		v.servers--
	}
	if err != nil {
		return
	}
	now := time.Now()
	if took := now.Sub(began); took < s.shortest || began.Sub(s.written) > forgetLatency {
		s.shortest = took
	}
	s.written = now
	v.fade(now)
	v.credit += float64(size) * float64(s.shortest+valueQueueing) / float64(valueQueueing)
}

// excessive reports whether a value of the given size is among more bytes than the ring can write in time. That never
// holds for a server with a small part of them, because the others may just be stuck at a server that hangs.
func (v *valueBytes) excessive(s *serverValues, size int) bool {
	if size < minBulkValue {
		return false
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.inFlight <= freeValueBytes || 4*s.inFlight*v.servers < v.inFlight {
		return false
	}
	v.fade(time.Now())
	return v.inFlight > int64(v.credit)
}

func (v *valueBytes) fade(now time.Time) {
	v.credit *= math.Exp(-float64(now.Sub(v.faded).Abs()) / float64(valueQueueing))
	v.faded = now
}
