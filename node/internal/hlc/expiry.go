package hlc

import (
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// The time of a peer-to-peer ring orders its versions, and so cannot go back (settle.go). A single peer can push it ahead,
// for example by restarting with a fast clock while it has all keys. TTLs therefore use bounds on the true time instead,
// which can go back (mutant ExpiryLeads):
//
//   - If most clocks agree, both bounds are their time. It keeps running in a later tie (mutant MajorityForgotten).
//   - In any other tie, they are the slowest and the fastest clock. A TTL starts at the upper bound and ends by the lower
//     one, so it lasts long enough whichever clock is right (mutant TieShortens).
//   - A peer that is a ring by itself has only its own clock. If another peer may return, it hides expired values, but keeps
//     them for as long as that clock may be wrong (mutant LoneRemoves).

// bounds holds offsets from Timekeeper.Now. It is zero on a server that is no peer.
type bounds struct {
	earliest, latest time.Duration
	agreed           bool // both are the time of a majority of several clocks
	unchecked        bool // both are the time of this machine's clock, which a returning peer may contradict
}

// orEarlier returns b if most clocks agree on it, and otherwise prefers the times of earlier majorities.
func (b bounds) orEarlier(majorities []time.Duration) bounds {
	majorities = slices.DeleteFunc(majorities, func(t time.Duration) bool { return (t - b.earliest).Abs() >= MaxWrong })
	if b.agreed || len(majorities) == 0 || mutant.MajorityForgotten.On() {
		return b
	}
	t := slices.Max(majorities) // Each is measured too low.
	return bounds{earliest: t, latest: t, agreed: true}
}

// relativeTo returns the bounds as offsets from a new time. It ignores differences that may be errors of measurement, so
// that the retry of a write normally gets the same expiry.
func (b bounds) relativeTo(now time.Duration, last bounds, maxSkew time.Duration) bounds {
	smooth := func(t, last time.Duration) time.Duration {
		switch {
		case t.Abs() <= maxSkew, mutant.ExpiryLeads.On():
			return 0
		case (t - last).Abs() <= maxSkew/5:
			return last
		}
		return t.Round(time.Millisecond)
	}
	b.earliest, b.latest = smooth(b.earliest-now, last.earliest), smooth(b.latest-now, last.latest)
	if mutant.TieShortens.On() {
		b.latest = b.earliest
	}
	return b
}

// bounded returns the time and its bounds, which must belong to the same estimate.
func (c *Clock) bounded() (reading, bounds) {
	// Bound: each further iteration requires another comparison of clocks.
	for {
		b := c.bounds()
		if r := c.read(); c.bounds() == b {
			return r, b
		}
	}
}

func (c *Clock) bounds() bounds {
	if k, ok := c.Runtime.(*Timekeeper); ok {
		return k.found.Load().bounds
	}
	return bounds{}
}

// Earliest returns the time against which the remainder of a TTL is measured.
func (c *Clock) Earliest() time.Time { return c.Runtime.Now().Add(c.bounds().earliest) }

// ExpiredAt returns the time up to which TTLs have expired at a Version.Time, in Unix milliseconds.
func (c *Clock) ExpiredAt(t uint64) int64 { return int64(t>>16) + c.bounds().earliest.Milliseconds() }

// MayHavePassed is like Passed, but also reports true on a peer that cannot rule it out without a majority of clocks. The
// lower bound may then be that of a slow clock.
func (c *Clock) MayHavePassed(millis int64) bool {
	if c.Passed(millis) {
		return true
	}
	k, ok := c.Runtime.(*Timekeeper)
	if !ok {
		return false
	}
	estimate := k.found.Load()
	upper := max(estimate.bounds.latest, 0) // The peer's own time has not gone back.
	disputed := !estimate.bounds.agreed && upper > estimate.bounds.earliest
	return estimate.doubted || disputed && millis <= k.Now().Add(upper).UnixMilli()
}

// SurelyExpired returns the time before which expired values may be removed, in Unix milliseconds. They have then also
// expired on every server whose clock is within the tolerated skew. The error is that of Known.
func (c *Clock) SurelyExpired() (int64, error) {
	r, b := c.bounded()
	margin := c.MaxAhead
	if b.unchecked && !mutant.LoneRemoves.On() {
		margin = MaxWrong
	}
	return r.now.Add(b.earliest - margin).UnixMilli(), r.unknown
}

// Expiry returns the kv.Record.Expires of a write that gets version v, unless kv.Op.KeepsExpiry is true.
func (c *Clock) Expiry(op *kv.Op, v kv.Version) int64 {
	if op.TTL <= 0 {
		return op.Expires
	}
	return op.Expiry(v) + c.bounds().latest.Milliseconds()
}

// Correction returns the milliseconds by which a TTL must move if it has counted from version v while the time was
// unknown. The write happened later by as much as the system clock is slow, but not after the present. Correction reports
// false while the time is still unknown.
func (c *Clock) Correction(v kv.Version) (millis int64, known bool) {
	r, b := c.bounded()
	latest, slow := r.now.Add(b.latest), time.Duration(0)
	if k, ok := c.Runtime.(*Timekeeper); ok {
		slow = max(0, b.latest-k.Off())
	}
	return min(slow.Milliseconds(), latest.UnixMilli()-v.Millis()), r.unknown == nil
}

// Unchecked reports whether the peer's time is that of its own clock, which a returning peer may contradict.
func (c *Clock) Unchecked() bool { return c.bounds().unchecked }

// MajorityTime returns the value for kv.Hello.MajorityTime.
func (c *Clock) MajorityTime() time.Time {
	if r, b := c.bounded(); r.unknown == nil && b.agreed {
		return r.now.Add(b.earliest)
	}
	return time.Time{}
}
