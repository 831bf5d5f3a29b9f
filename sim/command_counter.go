package sim

import (
	"strconv"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// redisCounter is one key on which programs and single operations meet. Programs and increments add 1 to it, and puts
// overwrite it.
type redisCounter struct{ *sequence }

func (n *redisCounter) act(c *command) {
	key, floor := []byte(n.name), n.highest
	switch draw := c.rand.IntN(20); {
	case draw < 5:
		c.what = "INCR in a program"
		n.increment(c, n.name, program.Program{Steps: []program.Step{redisCall("incr", n.name)}})
	case draw < 7:
		c.what = "INCR in a script"
		const source = "redis.call('incr', KEYS[1]) return redis.call('get', KEYS[1])" // Lua's numbers are too short
		n.increment(c, n.name, program.Program{Steps: []program.Step{script(source, []string{n.name})}})
	case draw < 10:
		c.what = "an increment"
		if n.blind = append(n.blind, c); c.do(node.Op{Kind: node.OpIncrement, Key: key, Add: 1}, true) {
			n.drew(c, floor, c.Result.Number)
		}
	case draw < 13:
		c.what = "a put"
		if first := n.beginEpoch(c); c.do(node.Op{Kind: node.OpPut, Key: key, Value: strconv.AppendInt(nil, first, 10)}, true) {
			n.saw(c, 0, first)
		}
	case draw < 17:
		n.get(c, n.name)
	default:
		n.read(c)
	}
}

func (n *redisCounter) read(c *command) {
	c.what = "GET in a program"
	floor := n.highest
	if replies := c.query(n.name, redisCall("get", n.name)); replies != nil {
		n.saw(c, floor, c.integer(replies[0]))
	}
}

// get reads a key that holds the sequence's number with a single operation. With gossip, that may be a near read.
func (s *sequence) get(c *command, key string) {
	c.what = "a get of " + key
	if floor := s.highest; c.do(node.Op{Kind: node.OpGet, Key: []byte(key)}, false) {
		s.saw(c, floor, c.stored(&c.Result))
	}
}
