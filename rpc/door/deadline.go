package door

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
)

// timeSource is an optional interface of a [Local] server. See node.Process.RingTime.
type timeSource interface{ RingTime() node.RingTime }

// ringClock gives writes their deadlines. Without a source it leaves that to the [Ring], as an rpc.Client does it too.
type ringClock struct {
	source  timeSource
	reading atomic.Pointer[node.RingTime]
}

// readingLifetime is how long a reading of the ring's time is reused, so that a write need not read the clocks.
const readingLifetime = 100 * time.Millisecond

// stamp gives the next attempt of a write the deadline of ctx. now is the current time.
func (c *ringClock) stamp(ctx context.Context, op *node.Op, now time.Time) {
	if c.source == nil || op.Reads() {
		return
	}
	t := c.reading.Load()
	if t == nil || now.Sub(t.Local) > readingLifetime {
		t = new(node.RingTime)
		*t = c.source.RingTime()
		c.reading.Store(t)
	}
	deadline, _ := ctx.Deadline()
	t.Stamp(op, now, deadline)
}
