package sim

import (
	"fmt"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// hash is a hash or a sorted set that is large enough for pages. One field counts the changes. Each change moves
// amounts between other fields, whose values add up to 0, so an outdated or missing page shows in the total.
type hash struct {
	*sequence
	sorted bool
}

const (
	hashFields = 200
	countField = "count"
	// wideChange is the number of transfers in a change whose pages do not fit in the head.
	wideChange = 12
)

func (h *hash) add(field string, amount int) program.Step {
	if h.sorted {
		return redisCall("zincrby", h.name, amount, field)
	}
	return redisCall("hincrby", h.name, field, amount)
}

func (h *hash) act(c *command) {
	transfers := 1
	switch draw := c.rand.IntN(20); {
	case draw < 2:
		h.read(c)
		return
	case draw < 5:
		h.readCount(c)
		return
	case draw < 6:
		h.getHead(c)
		return
	case draw < 9:
		transfers = wideChange
	}
	c.what = fmt.Sprintf("a change of %d fields", 2*transfers)
	steps := []program.Step{h.add(countField, 1)}
	for range transfers {
		amount := 1 + c.rand.IntN(1000)
		for _, change := range []int{-amount, amount} {
			steps = append(steps, h.add(fmt.Sprintf("field-%03d", c.rand.IntN(hashFields)), change))
		}
	}
	h.increment(c, h.name, program.Program{Steps: steps})
}

// getHead reads the collection's record with a single operation, before which the owner must checkpoint its log. A
// fault may prevent the checkpoint, and the owner then returns the log.
func (h *hash) getHead(c *command) {
	c.what = "a get of the head"
	s := &h.all.r.s
	faultless := len(s.Faults)+len(s.Churn) == 0 && s.Network.Loss == 0
	found := c.do(node.Op{Kind: node.OpGet, Key: []byte(h.name)}, false)
	if found && faultless && redo.HasLog(c.Result.Value) {
		c.fail(CheckValue, "%v returned a log, which older clients cannot read", c)
	}
}

func (h *hash) readCount(c *command) {
	c.what = "a read of one field"
	step, floor := redisCall("hget", h.name, countField), h.highest
	if h.sorted {
		step = redisCall("zscore", h.name, countField)
	}
	if replies := c.query(h.name, step); replies != nil {
		h.saw(c, floor, c.integer(replies[0]))
	}
}

func (h *hash) read(c *command) {
	c.what = "a read of all fields"
	step, floor := redisCall("hgetall", h.name), h.highest
	if h.sorted {
		step = redisCall("zrange", h.name, 0, -1, "withscores")
	}
	replies := c.query(h.name, step)
	if replies == nil {
		return
	}
	var count, total int64
	for items := listOf(replies[0]); len(items) >= 2; items = items[2:] {
		if items[0] == countField {
			count = c.integer(items[1])
		} else {
			total += c.integer(items[1])
		}
	}
	if total != 0 {
		c.fail(CheckAtomic, "%v saw part of a change: after change %d, the fields add up to %d instead of 0", c, count, total)
	}
	h.saw(c, floor, count)
}
