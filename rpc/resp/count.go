package resp

import (
	"context"
	"encoding/binary"
	"math"
	"sync/atomic"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// count returns the number of wanted keys in each database. It is exact up to limit keys. Beyond that, it extrapolates
// in each part of the ring from the keys that it has seen there.
func (d *Door) count(ctx context.Context, limit int, wanted func([]byte) bool) (all [databases]size, err error) {
	var seen atomic.Int64
	var counters [parts]partCounter
	err = eachPart(ctx, func(ctx context.Context, part int, arc ring.Arc) error {
		c := &counters[part]
		for {
			c.skipTag = false
			err := d.walk(ctx, arc, 0, wanted, func(r node.Record) error {
				if seen.Add(1) > int64(limit) && c.extrapolate(r.Place, limit/parts) {
					return errEnough
				}
				c.add(&r)
				return nil
			})
			if arc.After = c.tagEnd; err != nil || !c.skipTag || arc.After == arc.Through {
				return err
			}
		}
	})
	var total tally
	for i := range counters {
		total.add(&counters[i].tag, 1)
		total.add(&counters[i].spread, 1)
		total.add(&counters[i].large, 1)
	}
	for db, n := range total {
		all[db] = size{int64(math.Round(n.keys)), int64(math.Round(n.expires))}
	}
	return all, err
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
		done := (float64(binary.BigEndian.Uint64(at[tagBytes:])) + 1) / (1 << 64)
		c.large.add(&c.tag, 1/done)
		c.tag, c.tagKeys, c.skipTag = tally{}, 0, true
		c.largeTags++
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
	return true
}
