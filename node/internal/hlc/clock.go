package hlc

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Clock is a server's hybrid logical clock (Kulkarni et al., "Logical physical clocks", OPODIS 2014). Its timestamps
// (Version.Time) have the wall clock's milliseconds in the upper 48 bits, and a counter in the lower 16 bits. The
// counter carries into the milliseconds when it overflows. See docs/decisions/0017-persisted-clock.md.
type Clock struct {
	Runtime  kv.Runtime
	Origin   uint64                    // the Version.Origin of the versions that this clock assigns
	MaxAhead time.Duration             // Config.MaxClockAhead
	Last     atomic.Uint64             // the newest timestamp that the clock has assigned or observed
	Check    func(now time.Time) error // returns an error if the wall clock cannot be trusted; see Known

	Note  func(upTo time.Time) error // saves an upper bound on the versions to disk; nil if nothing is saved
	Noted atomic.Uint64              // the bound that is on disk, up to which versions may be assigned
	asked atomic.Uint64              // the highest bound that a background task has been started to save

	Recalled     atomic.Uint64 // the bound from before the restart, if Settle may still lower it
	firstCounter atomic.Uint64 // see lowerBound
}

// noteAhead is the greatest distance between a version and the bound that is saved for it. While the clock assigns
// versions, it saves a new bound every noteAhead/2. A server that is killed and restarts immediately may have to wait
// before its first write, until its wall clock is close enough to the bound.
const noteAhead = time.Second

// Wall returns the current wall clock time as a Version.Time.
func (c *Clock) Wall() uint64 { return WallOf(c.Runtime.Now()) }

// WallOf converts a time to a Version.Time whose counter is zero.
func WallOf(t time.Time) uint64 { return uint64(t.UnixMilli()) << 16 }

// SpanOf converts a duration to a difference between two values of Version.Time.
func SpanOf(d time.Duration) uint64 { return uint64(d.Milliseconds()) << 16 }

// Read returns Last and the current time, which it reads in that order. A task can be delayed between the two reads
// while other tasks assign versions. In the opposite order, Last would then appear to be ahead of the wall clock.
func (c *Clock) Read() (last uint64, now time.Time) { return c.Last.Load(), c.Runtime.Now() }

// Known returns an error if the server does not know the correct time. Check decides that if it is set, and otherwise
// the Runtime if it is a Timekeeper.
func (c *Clock) Known(now time.Time) error {
	if c.Check != nil {
		return c.Check(now)
	}
	if k, ok := c.Runtime.(*Timekeeper); ok {
		return k.Check(now)
	}
	return nil
}

// A reading is the results of Read and Known.
type reading struct {
	last    uint64
	now     time.Time
	unknown error
}

// read combines Read and Known, so that a Timekeeper reads the system's clocks once instead of twice.
func (c *Clock) read() (r reading) {
	if k, ok := c.Runtime.(*Timekeeper); ok && c.Check == nil {
		r.last = c.Last.Load()
		r.now, r.unknown = k.read()
		return r
	}
	r.last, r.now = c.Read()
	r.unknown = c.Known(r.now)
	return r
}

// Trusted returns an error that wraps ErrClockSkew if the clock must not assign versions, because the time is unknown
// or the wall clock has been set back. Its arguments are the results of Read.
func (c *Clock) Trusted(last uint64, now time.Time) error {
	return c.trusted(reading{last, now, c.Known(now)})
}

func (c *Clock) trusted(r reading) error {
	if r.unknown != nil {
		return fmt.Errorf("%w: %w", kv.ErrClockSkew, r.unknown)
	}
	return c.SetBack(r.last, r.now)
}

// SetBack returns an error that wraps ErrClockSkew if the wall clock is behind a time that the server has already used.
// Its arguments are the results of Read.
func (c *Clock) SetBack(last uint64, now time.Time) error {
	// If the wall clock is correct, no version is more than MaxAhead in the future, and the saved bound is at most
	// noteAhead later than that.
	if wall := WallOf(now); last > wall+SpanOf(c.MaxAhead+noteAhead) {
		return fmt.Errorf("%w: the clock was set back: this server has already given writes timestamps that are now up to %v in the future", kv.ErrClockSkew, Ahead(last, wall))
	}
	return nil
}

// CatchUp waits briefly in two cases in which a write would otherwise be likely to fail:
//
//   - The clock is being compared with those of other servers, for example after a jump. CatchUp waits up to a second
//     for the result.
//   - The next version would be so far ahead that a peer whose clock is slightly behind might reject it. This happens
//     after an immediate restart of this server, or of a server whose versions it has observed.
func (c *Clock) CatchUp(ctx context.Context) error {
	r, err := c.await(ctx, Unconfirmed)
	if err != nil {
		return err
	}
	limit := WallOf(r.now) + SpanOf(c.MaxAhead*9/10)
	if r.last <= limit || c.trusted(r) != nil {
		return nil
	}
	return c.Runtime.Sleep(ctx, Ahead(r.last, limit)+time.Millisecond)
}

// await reads the clock. It waits up to a second while pending accepts the reason why the time is unknown.
func (c *Clock) await(ctx context.Context, pending func(unknown error) bool) (reading, error) {
	const turns = 50
	r := c.read()
	for i := 0; i < turns && r.unknown != nil && pending(r.unknown); i++ {
		if err := c.Runtime.Sleep(ctx, time.Second/turns); err != nil {
			return r, err
		}
		r = c.read()
	}
	return r, nil
}

// Next returns a version that is newer than after, and newer than every version that the clock has assigned or
// observed. It fails with ErrClockSkew if the clock cannot be trusted, or if the version would be so far ahead that
// peers would reject it. It also fails if a new bound cannot be saved.
func (c *Clock) Next(after kv.Version) (kv.Version, error) {
	if mutant.VersionBelow.On() {
		after = kv.Version{}
	}
	// Bound: each further iteration requires another task to have advanced the clock.
	for {
		r := c.read() // Read in every iteration, because ensureBound may have waited for the disk.
		if err := c.trusted(r); err != nil {
			return kv.Version{}, err
		}
		wall := WallOf(r.now)
		t := max(wall+c.firstCounter.Load(), after.Time+1, r.last+1)
		if t > wall+SpanOf(c.MaxAhead) {
			return kv.Version{}, fmt.Errorf("%w: the timestamp of an earlier write is %v ahead of this server's clock", kv.ErrClockSkew, Ahead(t, wall))
		}
		if err := c.ensureBound(t); err != nil {
			return kv.Version{}, err
		}
		if c.Last.CompareAndSwap(r.last, t) {
			return kv.Version{Time: t, Origin: c.Origin}, nil
		}
	}
}

// ensureBound returns when a bound of at least t is on disk. Under a steady stream of writes it does not wait, because
// it saves the next bound in the background before the current one is reached.
func (c *Clock) ensureBound(t uint64) error {
	if c.Note == nil {
		return nil
	}
	const half = noteAhead / 2
	// Round the bound, so that all writes in the same half period ask for the same bound and share one disk write.
	upTo := (t/SpanOf(half) + 2) * SpanOf(half)
	if t > c.Noted.Load() {
		return c.saveBound(upTo)
	}
	asked := c.asked.Load()
	if asked >= upTo {
		return nil
	}
	// If the background save fails, the first write that needs the bound retries it and reports the error.
	if c.asked.CompareAndSwap(asked, upTo) {
		c.Runtime.Go(func() { _ = c.saveBound(upTo) })
	}
	return nil
}

// saveBound writes a new upper bound to disk, and then allows versions up to that bound.
func (c *Clock) saveBound(t uint64) error {
	if err := c.Note(time.UnixMilli(int64(t >> 16))); err != nil {
		return fmt.Errorf("cannot save the clock's state before assigning a timestamp to a write: %w", err)
	}
	Raise(&c.Noted, t)
	return nil
}

// Raise atomically sets a value to t, unless it is already at least t.
func Raise(to *atomic.Uint64, t uint64) {
	for {
		old := to.Load()
		if old >= t {
			return
		}
		if to.CompareAndSwap(old, t) {
			return
		}
	}
}

// Observe advances the clock to a version that a peer has assigned. If the version is more than MaxAhead in the future,
// Observe fails with ErrClockSkew and leaves the clock unchanged.
func (c *Clock) Observe(v kv.Version) error {
	for {
		last := c.Last.Load()
		if v.Time <= last {
			return nil
		}
		if wall := c.Wall(); v.Time > wall+SpanOf(c.MaxAhead) {
			return fmt.Errorf("%w: the timestamp of a received write is %v ahead of this server's clock", kv.ErrClockSkew, Ahead(v.Time, wall))
		}
		if c.Last.CompareAndSwap(last, v.Time) {
			return nil
		}
	}
}

// latest returns the Version.Time against which TTLs are checked, which is the later of the wall clock and Last. If
// Last is more than MaxAhead ahead, the wall clock has been set back, and latest ignores Last.
func (c *Clock) latest() uint64 {
	wall := c.Wall()
	if last := c.Last.Load(); last <= wall+SpanOf(c.MaxAhead) {
		return max(wall, last)
	}
	return wall
}

// ExpiryTime returns the Version.Time at which TTLs are checked; see ExpiredAt. It also advances the clock to that time,
// so that later calls do not return an earlier one; see hold.
func (c *Clock) ExpiryTime() uint64 {
	now := c.latest()
	c.hold(now)
	return now
}

// hold advances the clock to a time that a caller is about to act on, so that the clock cannot return to an earlier
// time. It does nothing while the correct time is unknown. The wall clock might then be far ahead, and after its
// correction, no version could be assigned until the wrong time had really come.
func (c *Clock) hold(t uint64) {
	if c.read().unknown == nil {
		Raise(&c.Last, t)
	}
}

// Follow is like Observe, for a timestamp that other servers have already accepted. It never fails. If the timestamp is
// too far ahead, Follow advances the clock only to the latest time at which the clock can still assign versions.
func (c *Clock) Follow(t uint64) {
	Raise(&c.Last, min(t, c.Wall()+SpanOf(c.MaxAhead-time.Millisecond)))
}

// Ahead returns how far the Version.Time t is ahead of wall.
func Ahead(t, wall uint64) time.Duration {
	return time.Duration(t>>16-wall>>16) * time.Millisecond
}

// Passed reports whether a time, in milliseconds since 1970, has been reached. Once it has returned true for a time, it
// keeps doing so, within the limits that hold and latest describe.
func (c *Clock) Passed(millis int64) bool {
	now := c.latest()
	if c.ExpiredAt(now) < millis {
		return false
	}
	c.hold(now)
	return true
}
