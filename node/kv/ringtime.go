package kv

import (
	"fmt"
	"time"
)

// ErrOverdue means that a write was delayed for too long on its way to the key's owner; see Op.Deadline. The error also
// matches ErrNoRoute. This attempt was not applied. A sender that is still waiting should retry with a new deadline.
var ErrOverdue = fmt.Errorf("%w: the write did not reach the owner in time", ErrNoRoute)

// RingTime is a reading of the time on which the servers of a ring agree. A sender derives the deadlines of its writes
// from such a reading and from its monotonic clock, so its own wall clock does not matter. The zero value means that
// the time is unknown.
type RingTime struct {
	Agreed time.Time // the ring's time
	Local  time.Time // the sender's monotonic clock, read no earlier than Agreed
}

// maxWriteLifetime limits how far ahead a deadline can be. Servers keep the receipts of programs for much longer.
const maxWriteLifetime = 30 * time.Second

// Stamp sets Op.Issued and Op.Deadline for the next attempt of a write, or clears them if the time is unknown. Both
// arguments are times of the sender's monotonic clock. If the write is a retry, now must be the time at which its Age
// was measured. A deadline that is zero or more than 30 seconds away is replaced by one in 30 seconds.
func (t RingTime) Stamp(op *Op, now, deadline time.Time) {
	op.Issued, op.Deadline = 0, 0
	if t.Agreed.IsZero() || op.Reads() {
		return
	}
	left := maxWriteLifetime
	if !deadline.IsZero() {
		left = min(left, deadline.Sub(now))
	}
	agreed := t.Agreed.UnixMilli() + now.Sub(t.Local).Milliseconds()
	op.Deadline = agreed + left.Milliseconds()
	switch {
	case !op.Retry:
		op.Issued = agreed
	case op.Age > 0:
		op.Issued = max(agreed-op.Age.Milliseconds(), 0)
	}
}
