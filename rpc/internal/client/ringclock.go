package client

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
)

// ringClock holds the client's latest reading of the ring's time, from which it derives the deadlines of its writes.
// The reading comes with each Hello.
type ringClock struct {
	reading    atomic.Pointer[node.RingTime] // nil if there is none; its Agreed is zero if the server did not know the time
	refreshing atomic.Bool
}

const (
	// refreshTime is the age of a reading at which one write renews it while the others keep using it.
	refreshTime = time.Minute
	// refreshUnknown is used instead of refreshTime if the server did not know the time, for example because it was
	// starting.
	refreshUnknown = 10 * time.Second
	// maxReadingAge is the age at which a reading is no longer used. A monotonic clock drifts by about 30 ms in this time.
	maxReadingAge = 5 * time.Minute
)

// note records the time that a server has just reported, which is zero if the server does not know it.
func (clock *ringClock) note(agreed time.Time) {
	now := time.Now()
	old := clock.reading.Load()
	recent := old != nil && !old.Agreed.IsZero() && node.Elapsed(old.Local, now) < refreshTime
	if agreed.IsZero() && recent {
		return
	}
	clock.reading.Store(&node.RingTime{Agreed: agreed, Local: now})
}

// ringTime returns a reading of the ring's time. If it needs a new one, it asks the server s until the deadline.
func (c *Client) ringTime(ctx context.Context, s *server, now, deadline time.Time) (node.RingTime, error) {
	clock := &c.clock
	if t := clock.reading.Load(); t != nil {
		age, fresh := node.Elapsed(t.Local, now), refreshTime // Elapsed also counts the time for which the machine has slept
		if t.Agreed.IsZero() {
			fresh = refreshUnknown
		}
		if age < fresh {
			return *t, nil
		}
		if age < maxReadingAge {
			refresher := clock.refreshing.CompareAndSwap(false, true)
			if !refresher {
				return *t, nil
			}
			defer clock.refreshing.Store(false)
		}
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	hello, err := c.askHello(ctx, s.addr)
	return node.RingTime{Agreed: hello.RingTime, Local: time.Now()}, err
}
