package contract

import "time"

// ClockOffset estimates how far another clock is ahead, given the difference at the end of a call and the call's duration.
// It assumes that the clock was read halfway. If the call took longer than maxSkew, it returns the smallest possible
// difference instead, so that an overloaded machine sees no wrong clocks, but still notices one that is off by an hour.
func ClockOffset(atEnd, took, maxSkew time.Duration) time.Duration {
	if took <= maxSkew {
		return atEnd + took/2
	}
	return max(atEnd, min(atEnd+took, 0))
}
