package hlc

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// Timekeeper is a Runtime that keeps the correct time even if the system clock is wrong. [Timekeeper.Compare]
// establishes the time on which a majority of machines agree, counting this machine. From then on, the Timekeeper
// advances that time with the monotonic clock. It follows the system clock as long as the system clock agrees, but does
// not follow a jump. See https://github.com/chordkv/chord/blob/main/docs/decisions/0011-expiry.md.
type Timekeeper struct {
	kv.Steadier // the underlying Runtime, which provides the system clock and the monotonic clock

	maxSkew time.Duration // the greatest difference at which two clocks still agree
	onJump  func()        // requests a call of Compare; see NewTimekeeper
	began   time.Time     // the monotonic time at which the Timekeeper was created
	found   atomic.Pointer[timeEstimate]
}

// shiftCooldown is the minimum interval between two large corrections of the time. Measurements that were in flight
// during a correction are relative to the old time, and would apply the same correction twice.
const shiftCooldown = 5 * time.Second

// timeEstimate is the result of comparing clocks with other machines. A stored timeEstimate is immutable.
type timeEstimate struct {
	began time.Time     // the correct time at Timekeeper.began
	off   time.Duration // how far the system clock was ahead of the correct time
	known bool          // another machine has confirmed the time
	err   error         // why the correct time is unknown, or nil

	shifted time.Time // the monotonic time of the last large correction; zero if there was none
	settled time.Time // the monotonic time of the last call of Clock.Settle; zero if there was none
	doubted bool      // see Clock.Doubt
	bounds  bounds
}

// NewTimekeeper returns a Timekeeper that follows the system clock until that clock jumps. The argument maxSkew is the
// tolerated difference between two clocks. After a jump, the Timekeeper calls onJump repeatedly until Compare is
// called. The function onJump should schedule a call of Compare and must not block.
func NewTimekeeper(rt kv.Steadier, maxSkew time.Duration, onJump func()) *Timekeeper {
	k := &Timekeeper{Steadier: rt, maxSkew: maxSkew, onJump: onJump, began: rt.Steady()}
	k.found.Store(&timeEstimate{began: rt.Now().Round(0)})
	return k
}

// Now implements Runtime.
func (k *Timekeeper) Now() time.Time {
	now, _ := k.read()
	return now
}

// read returns the results of both Now and Check, from one reading of the clocks.
func (k *Timekeeper) read() (time.Time, error) {
	estimate := k.found.Load()
	now, _, ahead := k.clocks(estimate)
	jump := ahead - estimate.off
	if jump.Abs() > k.maxSkew/2 {
		k.onJump()
	}
	if estimate.err == nil && jump > k.maxSkew/2 {
		return now, errJumped
	}
	if estimate.err == nil && estimate.doubted {
		return now, errUnconfirmed
	}
	return now, estimate.err
}

// clocks returns the time that the server uses, the reading of the system clock, and how far that reading is ahead of
// the correct time, which follows from the estimate and the monotonic clock. The server uses the system clock if it
// agrees with the correct time.
func (k *Timekeeper) clocks(estimate *timeEstimate) (now, wall time.Time, ahead time.Duration) {
	wall = k.Steadier.Now()
	steady := wall // a real reading includes the monotonic clock
	if _, live := k.Steadier.(*kv.Live); !live {
		steady = k.Steady()
	}
	elapsed := steady.Sub(k.began)
	ahead = time.Duration(wall.UnixNano()-estimate.began.UnixNano()) - elapsed
	if ahead.Abs() <= k.maxSkew/2 {
		return wall, wall, ahead
	}
	return estimate.began.Add(elapsed), wall, ahead
}

// Off returns how far the system clock is ahead of Now, or 0 if the Timekeeper follows the system clock.
func (k *Timekeeper) Off() time.Duration {
	now, wall, _ := k.clocks(k.found.Load())
	return wall.Round(0).Sub(now)
}

// Err returns an error if the correct time is unknown, and nil otherwise. While the time is unknown, a server that uses
// this Timekeeper assigns no versions to writes.
func (k *Timekeeper) Err() error { return k.found.Load().err }

// errJumped means that the system clock has jumped ahead of the estimate. Either the clock was set, or the machine was
// suspended and its monotonic clock stopped. Only other machines can tell which of the two clocks is right.
var errJumped = errors.New("the system clock has jumped and is being checked against other servers")

// Check returns an error if the time cannot be trusted. That is the case if Err returns an error, or if the system
// clock has jumped forward since the last call of Compare. A server calls Check before it assigns a version to a write.
func (k *Timekeeper) Check(time.Time) error {
	_, err := k.read()
	return err
}

// Agreed returns the current time, and reports whether it passes Check.
func (k *Timekeeper) Agreed() (now time.Time, ok bool) {
	now, err := k.read()
	return now, err == nil
}

// Recheck asks for a call of Compare, as a jump of the system clock does. A server calls it if another server's
// response suggests that their clocks disagree.
func (k *Timekeeper) Recheck() { k.onJump() }

// Compare corrects the time by comparing clocks. Each element of others is how far another machine's clock is ahead of
// Now. Compare adopts the time on which a majority of the machines agree, counting this machine.
//
// If there is no majority, the time does not change. If another machine has confirmed the time earlier, the time
// remains trusted. Otherwise Err reports that the time is unknown.
func (k *Timekeeper) Compare(others []time.Duration) {
	last := k.found.Load()
	estimate := *last
	now, wall, ahead := k.clocks(&estimate)
	counted := wall.Round(0).Add(-ahead).Sub(now)
	// All clocks are offsets from now. This machine's system clock comes first, so it is preferred if a majority agrees
	// with it.
	clocks := append([]time.Duration{wall.Round(0).Sub(now)}, others...)
	target, agreed := k.majority(clocks)
	switch {
	case agreed:
		estimate.known, estimate.err = len(others) > 0, nil
	case !estimate.known || estimate.doubted: // There is no majority, and no earlier result to rely on.
		off := slices.DeleteFunc(slices.Clone(others), func(c time.Duration) bool {
			return (c - clocks[0]).Abs() <= k.maxSkew
		})
		estimate.err = fmt.Errorf("this server's clock disagrees with %d of the %d other servers: the allowed difference is %v, but one clock is off by %v", len(off), len(others), k.maxSkew, (off[0] - clocks[0]).Round(time.Millisecond))
	}
	k.shift(last, estimate, target, target-counted, ahead)
}

// majority returns the time on which most clocks agree. That is the first clock if possible, and otherwise the median of
// the majority. Without a majority, it returns 0 and false.
func (k *Timekeeper) majority(clocks []time.Duration) (time.Duration, bool) {
	i := slices.IndexFunc(clocks, func(c time.Duration) bool { return 2*len(k.agreeing(clocks, c)) > len(clocks) })
	switch {
	case i < 0:
		return 0, false
	case i == 0:
		return clocks[0], true
	}
	agreeing := k.agreeing(clocks, clocks[i])
	return agreeing[len(agreeing)/2], true
}

// shift replaces last by an estimate that is later by correction, which changes Now by visible. The system clock was
// ahead of last by ahead.
func (k *Timekeeper) shift(last *timeEstimate, estimate timeEstimate, visible, correction, ahead time.Duration) {
	if steady := k.Steady(); visible.Abs() > k.maxSkew {
		if !estimate.shifted.IsZero() && steady.Sub(estimate.shifted) < shiftCooldown {
			return
		}
		estimate.shifted = steady
	}
	estimate.began, estimate.off = estimate.began.Add(correction), ahead-correction
	// If another comparison has finished first, discard this one, because its offsets are relative to the old estimate.
	k.found.CompareAndSwap(last, &estimate)
}

// agreeing returns the clocks that differ from a given clock by at most maxSkew, in ascending order.
func (k *Timekeeper) agreeing(clocks []time.Duration, with time.Duration) []time.Duration {
	agreeing := slices.DeleteFunc(slices.Clone(clocks), func(c time.Duration) bool { return (c - with).Abs() > k.maxSkew })
	slices.Sort(agreeing)
	return agreeing
}
