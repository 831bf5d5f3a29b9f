package hlc

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Clock is the hybrid logical clock of a process (Kulkarni et al., "Logical physical clocks", OPODIS 2014):
// milliseconds of the wall clock in the upper 48 bits, a counter in the lower 16, which carries into the milliseconds
// when it overflows.
//
// It never gives a version at or below one that it has given, whatever the wall clock does, also after a restart:
// before it gives a version, a time at or above that version is on the disk. See
// docs/decisions/0017-persisted-clock.md.
type Clock struct {
	Runtime  kv.Runtime
	Origin   uint64                    // Version.Origin of the versions that it gives
	MaxAhead time.Duration             // Config.MaxClockAhead
	Last     atomic.Uint64             // the newest Version.Time that the clock has given or seen
	Check    func(now time.Time) error // returns why the wall clock cannot be trusted; nil: it always can be

	Note  func(upTo time.Time) error // writes a time to the disk, for the next run; nil: there is no next run
	Noted atomic.Uint64              // the latest time on the disk: versions up to it may be given
	asked atomic.Uint64              // the latest time that a background task was started to note
}

// noteAhead is how far above a version the noted time lies at most. While versions are given, a time is noted each half
// of noteAhead. A process that is killed and starts again at once waits for most of noteAhead before its first write.
const noteAhead = time.Second

func (c *Clock) Wall() uint64 { return WallOf(c.Runtime.Now()) }

// WallOf returns a time as a Version.Time, without a counter.
func WallOf(t time.Time) uint64 { return uint64(t.UnixMilli()) << 16 }

// SpanOf returns the difference between two Version.Times that are d apart.
func SpanOf(d time.Duration) uint64 { return uint64(d.Milliseconds()) << 16 }

// Read returns Last, and then the time. The order matters: between the two reads, other tasks may be given versions for
// a long while, and Last must not be ahead of the time for that reason.
func (c *Clock) Read() (last uint64, now time.Time) { return c.Last.Load(), c.Runtime.Now() }

// Known returns nil, or why the process does not know what time it is.
func (c *Clock) Known(now time.Time) error {
	if c.Check == nil {
		return nil
	}
	return c.Check(now)
}

// Trusted returns nil, or why the clock gives no versions, an error that wraps ErrClockSkew. Its arguments are the
// results of Read.
func (c *Clock) Trusted(last uint64, now time.Time) error {
	if err := c.Known(now); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrClockSkew, err)
	}
	// Versions of other processes lie at most MaxAhead ahead, and the noted time at most noteAhead above these.
	if wall := WallOf(now); last > wall+SpanOf(c.MaxAhead+noteAhead) {
		return fmt.Errorf("%w: the clock was set back: this server has already given writes timestamps that are now up to %v in the future", kv.ErrClockSkew, Ahead(last, wall))
	}
	return nil
}

// CatchUp waits, once and for a moment only, if the next version would lie so far ahead that a peer whose clock is a
// bit behind might refuse it. That is so if this process, or another one whose versions it has seen, was killed and
// started again at once. CatchUp also waits, up to a second, while a wall clock that has jumped is being compared with
// others.
func (c *Clock) CatchUp(ctx context.Context) error {
	const turns = 50
	for i := 0; i < turns && errors.Is(c.Known(c.Runtime.Now()), errJumped); i++ {
		if err := c.Runtime.Sleep(ctx, time.Second/turns); err != nil {
			return err
		}
	}
	last, now := c.Read()
	limit := WallOf(now) + SpanOf(c.MaxAhead*9/10)
	if last <= limit || c.Trusted(last, now) != nil {
		return nil
	}
	return c.Runtime.Sleep(ctx, Ahead(last, limit)+time.Millisecond)
}

// Next returns a version that is newer than after, and than every version that the clock has given or seen. It fails
// with ErrClockSkew if the version would lie so far ahead that peers would refuse it, and with the error of Note if
// that fails.
func (c *Clock) Next(after kv.Version) (kv.Version, error) {
	if mutant.VersionBelow.On() {
		after = kv.Version{}
	}
	// Bound: other tasks have been given versions each time around.
	for {
		last, now := c.Read() // again each time: cover may have waited for the disk
		if err := c.Trusted(last, now); err != nil {
			return kv.Version{}, err
		}
		wall := WallOf(now)
		t := max(wall, after.Time+1, last+1)
		if t > wall+SpanOf(c.MaxAhead) {
			return kv.Version{}, fmt.Errorf("%w: the timestamp of an earlier write is %v ahead of this server's clock", kv.ErrClockSkew, Ahead(t, wall))
		}
		if err := c.ensureBound(t); err != nil {
			return kv.Version{}, err
		}
		if c.Last.CompareAndSwap(last, t) {
			return kv.Version{Time: t, Origin: c.Origin}, nil
		}
	}
}

// ensureBound makes sure that a time at or above t is on the disk. Mostly one is there already: the next time is noted in the
// background while versions still lie below the one before, so that no write waits for the disk.
func (c *Clock) ensureBound(t uint64) error {
	if c.Note == nil {
		return nil
	}
	const half = noteAhead / 2
	upTo := (t/SpanOf(half) + 2) * SpanOf(half) // the same for all writes of one half, so that one note is enough for them
	if t > c.Noted.Load() {
		return c.saveBound(upTo)
	}
	asked := c.asked.Load()
	if asked >= upTo {
		return nil
	}
	if c.asked.CompareAndSwap(asked, upTo) {
		c.Runtime.Go(func() { _ = c.saveBound(upTo) })
	}
	return nil
}

func (c *Clock) saveBound(t uint64) error {
	if err := c.Note(time.UnixMilli(int64(t >> 16))); err != nil {
		return fmt.Errorf("cannot save the clock's state before assigning a timestamp to a write: %w", err)
	}
	Raise(&c.Noted, t)
	return nil
}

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

// Observe moves the clock past a version that a peer gave. If the version lies more than MaxAhead in the future, it
// fails with ErrClockSkew and leaves the clock as it is.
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

// latest returns the time, as a Version.Time, by which keys expire: that of the wall clock, or Last if that is later.
// But if Last is more than MaxAhead ahead, the wall clock was set back, and then it alone counts.
func (c *Clock) latest() uint64 {
	wall := c.Wall()
	if last := c.Last.Load(); last <= wall+SpanOf(c.MaxAhead) {
		return max(wall, last)
	}
	return wall
}

// ExpiryTime returns the time by which keys expire. The clock never goes back behind that time afterwards.
func (c *Clock) ExpiryTime() uint64 {
	now := c.latest()
	c.hold(now)
	return now
}

// hold keeps the clock from going back behind a time that somebody was told. It does nothing while the process does not
// know what time it is: a clock that turns out to be far ahead could give no versions until that time has come.
func (c *Clock) hold(t uint64) {
	if c.Known(c.Runtime.Now()) == nil {
		Raise(&c.Last, t)
	}
}

// Follow is Observe for a time that other processes have accepted already. It never fails: it moves the clock as far as
// it can while the clock can still give a version.
func (c *Clock) Follow(t uint64) {
	Raise(&c.Last, min(t, c.Wall()+SpanOf(c.MaxAhead-time.Millisecond)))
}

// Ahead returns how far the Version.Time t is ahead of wall.
func Ahead(t, wall uint64) time.Duration {
	return time.Duration(t>>16-wall>>16) * time.Millisecond
}

// Passed reports whether a time, in milliseconds since 1970, has come. Once it has said so of a time, it says the same
// for ever, unless the wall clock is set back by more than MaxAhead.
func (c *Clock) Passed(millis int64) bool {
	now := c.latest()
	if int64(now>>16) < millis {
		return false
	}
	c.hold(now)
	return true
}
