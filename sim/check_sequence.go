package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
)

// sequence checks a number that every change of an object increments, so that the changes number themselves. No number
// may be drawn twice or skipped, and no command may see an older state than was visible when it started.
//
// A put starts a new epoch by setting the number to a multiple of epochSize that is unique to the put.
type sequence struct {
	all  *commands
	name string

	epochs  map[int64]*epochState // by number / epochSize
	highest int64                 // that a client has seen
	drawn   map[int64]*command    // by acknowledged commands
	changes []*command            // whose effects can be known
	blind   []*command            // increments that reveal their number only to their client
}

const epochSize = 1_000_000_000

type epochState struct {
	put     *command      // nil for the first epoch
	visible time.Duration // when a client first saw the epoch; forever if none has
	highest int64
}

func newSequence(all *commands, name string) *sequence {
	return &sequence{all: all, name: name, epochs: map[int64]*epochState{0: {visible: never}}, drawn: make(map[int64]*command)}
}

// beginEpoch returns the number that a put must store.
func (s *sequence) beginEpoch(c *command) int64 {
	epoch := int64(c.Number) + 1
	s.epochs[epoch] = &epochState{put: c, visible: forever, highest: epoch * epochSize}
	return epoch * epochSize
}

// increment runs a program that increments the number, and whose first reply is the result.
func (s *sequence) increment(c *command, key string, p program.Program) {
	s.expectIncrement(c)
	floor := s.highest
	if replies := c.update(key, p); replies != nil {
		s.drew(c, floor, c.integer(replies[0]))
	}
}

func (s *sequence) expectIncrement(c *command) {
	c.effects = func(replies []any) []int64 { return []int64{c.integer(replies[0])} }
	s.changes = append(s.changes, c)
}

// drew checks the result of an acknowledged increment. The floor is the value of s.highest when the command started.
func (s *sequence) drew(c *command, floor, n int64) {
	if other := s.drawn[n]; other != nil {
		c.fail(CheckCount, "%v and %v both made change %d, so one of them is lost", other, c, n)
	}
	s.drawn[n] = c
	s.saw(c, floor, n-1)
	s.saw(c, floor, n)
}

// saw checks a number that a command has read. The floor is the value of s.highest when the command started.
func (s *sequence) saw(c *command, floor, n int64) {
	e, newest := s.epochs[n/epochSize], s.epochs[floor/epochSize]
	switch {
	case e == nil || n < 0:
		c.fail(CheckValue, "%v saw the number %d, which nobody wrote", c, n)
		return
	case n < floor && (e == newest || e.visible < newest.put.Begin):
		c.fail(CheckStale, "%v saw the state after change %d, but change %d was visible before it started", c, n, floor)
	}
	e.visible, e.highest, s.highest = min(e.visible, s.all.r.w.Now()), max(e.highest, n), max(s.highest, n)
}

func (s *sequence) audit() {
	var skipped []int64
	for _, epoch := range slices.Sorted(maps.Keys(s.epochs)) {
		e := s.epochs[epoch]
		if e.put != nil && e.put.Outcome == Failed && e.visible != forever {
			e.put.fail(CheckRefused, "%v took effect, but its client was told that it had not: %v", e.put, e.put.Err)
		}
		for n := epoch*epochSize + 1; n <= e.highest; n++ {
			if s.drawn[n] == nil {
				skipped = append(skipped, n)
			}
		}
	}
	spare := 0
	for _, c := range s.blind {
		if c.uncertain() {
			spare++
		}
	}
	if left := unexplained(skipped, s.changes); len(left) > spare {
		s.all.fail(CheckOnce, s.name, "no command accounts for change %d, so a command took effect twice or after it was refused%s", left[0], suspect(left[0], s.changes))
	}
}
