package resp

import (
	"context"
	"encoding/binary"
	"math"
	"sync/atomic"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// count returns the number of wanted keys in each database. It is exact up to limit keys. Beyond that, it extrapolates
// in each part of the ring from the keys that it has seen there. Such a sample misses a large tag, or gives it too much
// weight, so large tags are estimated separately.
func (d *Door) count(ctx context.Context, limit int, wanted func([]byte) bool) (all census.Sizes, err error) {
	total, exact, err := d.countOutside(ctx, nil, limit, wanted)
	if err == nil && !exact {
		if dense := d.denseRanges(ctx); len(dense) > 0 {
			if total, _, err = d.countOutside(ctx, dense, limit, wanted); err == nil {
				err = d.countDense(ctx, dense, limit, wanted, &total)
			}
		}
	}
	for db, n := range total {
		all[db] = census.Size{Keys: int64(math.Round(n.keys)), Expiring: int64(math.Round(n.expires))}
	}
	return all, err
}

// countOutside counts or estimates the wanted keys that are not in the skipped key ranges.
func (d *Door) countOutside(ctx context.Context, skip []ring.Arc, limit int, wanted func([]byte) bool) (total tally, exact bool, err error) {
	var seen atomic.Int64
	var counters [parts]partCounter
	err = d.eachPart(ctx, func(ctx context.Context, part int, whole ring.Arc) error {
		c := &counters[part]
		for _, arc := range without(whole, skip) {
			for more := true; more; more = c.skipTag && arc.After != arc.Through {
				c.skipTag = false
				err := d.walkMetadata(ctx, arc, wanted, func(r node.Record) error {
					if seen.Add(1) > int64(limit) && c.extrapolate(r.Place, limit/parts) {
						return errEnough
					}
					c.add(&r)
					return nil
				})
				if arc.After = c.tagEnd; err != nil || c.done {
					return err
				}
			}
		}
		return nil
	})
	for i := range counters {
		counters[i].addTo(&total)
	}
	return total, seen.Load() <= int64(limit), err
}

// without returns what is left of a part of the ring without the holes, which are in ring order. No hole may extend
// over two parts.
func without(part ring.Arc, holes []ring.Arc) (rest []ring.Arc) {
	after := part.After
	for _, hole := range holes {
		if !part.Contains(hole.Through) {
			continue
		}
		if hole.After != after {
			rest = append(rest, ring.Arc{After: after, Through: hole.After})
		}
		after = hole.Through
	}
	if after != part.Through {
		rest = append(rest, ring.Arc{After: after, Through: part.Through})
	}
	return rest
}

// tally is a count or an estimate for each database.
type tally [databases]struct{ keys, expires float64 }

func (t *tally) add(other *tally, factor float64) {
	for db := range t {
		t[db].keys += other[db].keys * factor
		t[db].expires += other[db].expires * factor
	}
}

const (
	// tagBytes is how many leading bytes of a ring position depend only on the hash tag: see ring.Placement.Of.
	tagBytes = 6
	// maxLargeTags is how many large tags are estimated separately in one part. If there are more, they are common
	// enough to be extrapolated like single keys.
	maxLargeTags = 4
)

// partCounter counts the keys in one part of the ring, in ring order. Tags are spread evenly over the ring, and the
// keys of a tag evenly over the tiny range of that tag. A large tag must therefore be extrapolated over its own range,
// and not over the part.
type partCounter struct {
	tagEnd  ring.ID // the last position of the current tag
	tag     tally   // the keys of the current tag
	tagKeys int
	skipTag bool // the current tag has been estimated, so the walk resumes after tagEnd

	spread     tally // the keys of earlier tags that were counted one by one
	spreadKeys int
	large      tally // the estimates for large tags
	largeTags  int
	done       bool // the rest of the part has been estimated
}

func (c *partCounter) addTo(total *tally) {
	total.add(&c.tag, 1)
	total.add(&c.spread, 1)
	total.add(&c.large, 1)
}

// enter ends the current tag if the position belongs to another, and reports whether it does.
func (c *partCounter) enter(at ring.ID) bool {
	for i := tagBytes; i < len(at); i++ {
		at[i] = 0xff
	}
	if at == c.tagEnd {
		return false
	}
	c.spread.add(&c.tag, 1)
	c.spreadKeys += c.tagKeys
	c.tagEnd, c.tag, c.tagKeys = at, tally{}, 0
	return true
}

func (c *partCounter) add(r *node.Record) {
	c.enter(r.Place)
	n := &c.tag[door.DatabaseOf(r.Key)]
	c.tagKeys++
	if n.keys++; r.Expires != 0 {
		n.expires++
	}
}

// extrapolate estimates the rest of the current tag, or of the part, from the keys before a position. It does nothing
// and reports false while there are fewer of them than sample.
func (c *partCounter) extrapolate(at ring.ID, sample int) bool {
	if newTag := c.enter(at); !newTag && c.tagKeys >= sample {
		c.extrapolateTag(at)
		return true
	} else if !newTag || c.spreadKeys < sample && c.largeTags < maxLargeTags {
		return false
	}
	const whole = 1 << cursorBits / parts
	rest := whole/float64(cursorOf(at)%whole+1) - 1
	c.spread.add(&c.spread, rest)
	if c.largeTags >= maxLargeTags {
		c.large.add(&c.large, rest)
	}
	c.done = true
	return true
}

// extrapolateTag estimates the whole current tag from its keys before a position.
func (c *partCounter) extrapolateTag(at ring.ID) {
	done := (float64(binary.BigEndian.Uint64(at[tagBytes:])) + 1) / (1 << 64)
	c.large.add(&c.tag, 1/done)
	c.tag, c.tagKeys, c.skipTag = tally{}, 0, true
	c.largeTags++
}
