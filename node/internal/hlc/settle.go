package hlc

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Nobody looks after the clocks of a peer-to-peer ring, and two peers have no majority. Peers therefore keep a time of
// their own, which need not be that of any machine:
//
//   - It does not go back behind a version, or behind another member's time (mutant TimeSetBack). Writes would otherwise
//     have to wait until it had caught up.
//   - It jumps forward only to another member's time, or to one that most clocks show. In a tie, it keeps running, or starts
//     from the slowest clock, because it could not return from a fast one (mutant TieFastest).
//   - If it is ahead of most clocks, it runs slightly slower until it has met them.
//
// A peer that may have missed a change of that time does not act on its own until it has asked another peer.

// MaxWrong is the difference from which a peer refuses to follow another clock.
const MaxWrong = 24 * time.Hour

// slewShare is the reciprocal of the rate at which a time that is ahead of most clocks falls back.
const slewShare = 100

// boundLag is how far Settle lets the saved bound fall behind. The time may restart from that bound after a crash, and
// must soon pass the versions that other peers have assigned.
const boundLag = 30 * time.Second

var errUnconfirmed = errors.New("no other peer has confirmed the time yet")

// Unconfirmed reports whether an error only means that the clock has yet to be compared with another one.
func Unconfirmed(err error) bool { return errors.Is(err, errUnconfirmed) || errors.Is(err, errJumped) }

// Jumped reports whether the system clock has jumped ahead since the last comparison.
func (c *Clock) Jumped() bool { return errors.Is(c.read().unknown, errJumped) }

// Doubt makes the time unknown until the next call of Settle, so that nothing advances the clock or removes expired values
// (mutant TimeUndoubted). After a jump ahead, the time first follows the system clock, because most jumps are sleeps.
func (c *Clock) Doubt() {
	k, ok := c.Runtime.(*Timekeeper)
	if !ok {
		return
	}
	last := k.found.Load()
	estimate := *last
	_, _, ahead := k.clocks(last)
	// slept returns how far a time follows the jump, given its offset. A clock that was slow may have been corrected.
	slept := func(t time.Duration) time.Duration { return max(0, ahead-max(last.off, t)) }
	step := slept(0)
	estimate.began, estimate.off = last.began.Add(step), ahead-step
	estimate.bounds.earliest += slept(last.bounds.earliest) - step
	estimate.bounds.latest += slept(last.bounds.latest) - step
	estimate.doubted = !mutant.TimeUndoubted.On()
	k.found.CompareAndSwap(last, &estimate) // A concurrent comparison knows better.
}

// Others says how far the times of other peers are ahead of this peer's. The lists are empty if no other peer stores any key.
type Others struct {
	Machines   []time.Duration // their system clocks
	Members    []time.Duration // the times of the members among them
	Majorities []time.Duration // their results of MajorityTime
	Abstained  int             // the number of peers whose system clocks are known too vaguely to be listed
	Away       bool            // the lists are empty, but a peer may return
}

// Settle is Timekeeper.Compare for a peer. The function used returns the newest time that the peer's records show to have
// been reached, given the clock's bound.
func (c *Clock) Settle(others Others, used func(bound uint64) uint64) {
	k, ok := c.Runtime.(*Timekeeper)
	if !ok {
		return
	}
	last := k.found.Load()
	estimate := *last
	now, wall, ahead := k.clocks(last)
	own, counted := wall.Round(0).Sub(now), wall.Round(0).Add(-ahead).Sub(now) // All times are offsets from now.
	if len(others.Machines) == 0 {
		own -= max(last.off, 0)
	}
	clocks := append([]time.Duration{own}, others.Machines...)
	target, agreed := k.majority(clocks)
	agreed = agreed && 2*len(k.agreeing(clocks, target)) > len(clocks)+others.Abstained
	found := bounds{earliest: target, latest: target, agreed: agreed && len(clocks) > 1}
	if !agreed {
		near := plausible(clocks)
		if 2*len(near) <= len(clocks) {
			k.Compare(others.Machines)
			return
		}
		found.earliest, found.latest = slices.Min(near), slices.Max(near)
		if target = found.earliest; mutant.TieFastest.On() {
			target = found.latest
		}
	}
	c.lowerBound(WallOf(now.Add(target+k.maxSkew+noteAhead)), used)

	limits, majorities := slices.Clone(others.Members), slices.Clone(others.Majorities)
	if !last.settled.IsZero() && !last.doubted && ahead-last.off <= k.maxSkew/2 {
		if limits = append(limits, counted); last.bounds.agreed {
			majorities = append(majorities, counted+last.bounds.earliest)
		}
	}
	tooFar := func(t time.Duration) bool { return t-target >= MaxWrong }
	running := slices.ContainsFunc(limits, func(t time.Duration) bool { return !tooFar(t) })
	newest, steady := time.UnixMilli(int64(c.Last.Load()>>16)), k.Steady()
	limits = slices.DeleteFunc(append(limits, newest.Sub(k.Now())-noteAhead), tooFar)
	switch {
	case len(limits) == 0, mutant.TimeSetBack.On():
	case !agreed && running:
		target = slices.Max(limits)
	case !agreed:
		target = max(target, slices.Max(limits))
	case slices.Max(limits) > target+k.maxSkew:
		target = slices.Max(limits) - min(steady.Sub(last.settled)/slewShare, k.maxSkew/5)
	}
	estimate.settled, estimate.doubted, estimate.err = steady, false, nil
	estimate.known = len(others.Machines) > 0
	estimate.bounds = found.orEarlier(majorities).relativeTo(target, last.bounds, k.maxSkew)
	estimate.bounds.unchecked = others.Away && !estimate.bounds.agreed
	k.shift(last, estimate, target, target-counted, ahead)
	if c.Note != nil && c.Wall() > c.Noted.Load()+SpanOf(boundLag) {
		_, _ = c.Next(kv.Version{}) // The next comparison tries again.
	}
}

// plausible returns the clocks that are not absurdly wrong.
func plausible(clocks []time.Duration) []time.Duration {
	sorted := slices.Sorted(slices.Values(clocks))
	median := sorted[len(sorted)/2]
	return slices.DeleteFunc(sorted, func(c time.Duration) bool { return (c - median).Abs() >= MaxWrong })
}

// lowerBound replaces a recalled bound that lies beyond limit by the time that the records show. Earlier releases
// raised the bound for offline writes, whatever the system clock said, and the whole ring would follow it (mutant
// BoundKept).
//
// No stored record has a version beyond the result. A write that a crash has kept from the store may have one, so new
// versions also start each millisecond with a counter that the clock does not otherwise start with.
func (c *Clock) lowerBound(limit uint64, used func(bound uint64) uint64) {
	bound := c.Recalled.Swap(0)
	if bound <= limit || c.Last.Load() != bound || mutant.BoundKept.On() {
		return
	}
	c.firstCounter.Store(1<<14 + c.Runtime.Uint64()%(1<<14))
	c.Last.CompareAndSwap(bound, min(bound, used(bound)))
}

// Provisional returns a time for a write that only this peer has, and leaves the clock unchanged (mutant
// OfflineAdvances). The result is later than after. It is also later than previous, unless that is known to be wrong.
func (c *Clock) Provisional(ctx context.Context, after, previous uint64) (uint64, error) {
	r, err := c.await(ctx, func(unknown error) bool { return errors.Is(unknown, errJumped) })
	if err != nil {
		return 0, err
	}
	if errors.Is(r.unknown, errJumped) { // The time may be that from before a sleep.
		return 0, c.trusted(r)
	}
	wall := WallOf(r.now)
	if r.unknown == nil && previous > wall+SpanOf(c.MaxAhead) {
		previous = 0
	}
	t := max(wall, after+1, previous+1, r.last+1)
	if t >= wall+SpanOf(MaxWrong) {
		return 0, fmt.Errorf("%w: the timestamp of an earlier write is %v ahead of this machine's clock", kv.ErrClockSkew, Ahead(t, wall))
	}
	if mutant.OfflineAdvances.On() {
		Raise(&c.Last, t)
	}
	return t, nil
}
