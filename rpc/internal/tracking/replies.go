package tracking

import (
	"cmp"
	"math"
	"slices"
)

// read identifies the reply from which a client may have cached a key.
type read struct {
	run   uint64
	reply int // its index in the run
}

// lastReply stands for the end of a run.
const lastReply = math.MaxInt

// repetition is a message that must follow a reply of the current run, which it may have overtaken.
type repetition struct {
	reply   int
	message string
}

// Replying must be called before replies are sent. ends has the offset in out at which each reply of the run ends, or 0
// if the reply has been sent. Replying returns the replies, each followed by the messages that have overtaken it.
//
// Until Replied, further messages about the run's keys wait. Otherwise a write that the client makes in response could
// be reported twice.
func (c *Client) Replying(out []byte, ends []int) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replying = true
	slices.SortStableFunc(c.repeat, func(a, b repetition) int { return cmp.Compare(a.reply, b.reply) })
	due, size := 0, 0
	for ; due < len(c.repeat) && c.repeat[due].reply < len(ends); due++ {
		size += len(c.repeat[due].message)
	}
	// The replies are moved in place, from the last to the first, because they may be large.
	end := len(out)
	out = slices.Grow(out, size)[:end+size]
	for _, r := range slices.Backward(c.repeat[:due]) {
		at := ends[r.reply]
		copy(out[at+size:], out[at:end])
		size -= len(r.message)
		copy(out[at+size:], r.message)
		end = at
	}
	c.repeat = c.repeat[due:]
	return out
}

// Replied must be called after replies have been sent. all says that no command is still waiting for its reply.
func (c *Client) Replied(all bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replying = false
	var messages []byte
	for _, r := range c.repeat {
		messages = append(messages, r.message...)
	}
	if len(messages) > 0 {
		c.tell(messages)
	}
	if all {
		c.run, c.repeat, c.unsynced = c.run+1, nil, nil
	}
}
