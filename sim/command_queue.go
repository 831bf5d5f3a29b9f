package sim

import (
	"fmt"

	"github.com/chordkv/chord/internal/redis/program"
)

// redisQueue is a list to which clients append unique elements, and from whose head they pop. check_queue.go checks it.
type redisQueue struct {
	all  *commands
	name string

	elements map[string]*element // by value
	present  []*element          // known to have been pushed, and not known to have been removed
	removed  []*element
	pops     []*command

	// The queue alternates between being nearly empty, when pops find nothing and undo pushes, and being split into pages.
	long     bool
	commands int
}

const (
	longQueue   = 100 // elements
	largeChange = 70  // elements of a push or pop whose pages do not fit in the head
	phaseLength = 40  // commands
)

func newRedisQueue(all *commands, name string) *redisQueue {
	return &redisQueue{all: all, name: name, elements: make(map[string]*element)}
}

func (q *redisQueue) act(c *command) {
	if q.commands++; q.commands%phaseLength == 0 {
		q.long = c.rand.IntN(3) == 0
	}
	pushes, n := 8, 1+c.rand.IntN(2) // of 20
	switch length := len(q.present); {
	case q.long && length < longQueue:
		pushes = 12
		fallthrough
	case !q.long && length > 4:
		if c.rand.IntN(6) == 0 {
			n = largeChange
		}
	}
	switch draw := c.rand.IntN(20); {
	case draw < pushes:
		if !q.long {
			n = min(n, 2)
		}
		q.push(c, n)
	case draw < 18:
		q.pop(c, n)
	default:
		q.read(c)
	}
}

func (q *redisQueue) push(c *command, n int) {
	c.what = fmt.Sprintf("RPUSH of %d", n)
	values := make([]any, n)
	for i := range values {
		values[i] = fmt.Sprintf("element-%08d-%02d", c.Number, i)
	}
	first, step := q.offer(c, values), redisCall(append([]any{"rpush", q.name}, values...)...)
	if c.update(q.name, program.Program{Steps: []program.Step{step}}) != nil {
		q.pushed(first)
	} else if c.Outcome == Failed && first.pushedBy != forever {
		q.refused(first)
	}
}

func (q *redisQueue) pop(c *command, n int) {
	c.what = fmt.Sprintf("LPOP of %d", n)
	step := redisCall("lpop", q.name, n)
	if c.rand.IntN(4) == 0 {
		step = script("return redis.call('lpop', KEYS[1], ARGV[1])", []string{q.name}, n)
	}
	q.expectPop(c)
	if replies := c.update(q.name, program.Program{Steps: []program.Step{step}}); replies != nil {
		head := q.lookUp(c, replies[0])
		q.popped(c, head, len(head) < n)
	}
}

func (q *redisQueue) read(c *command) {
	c.what = "LRANGE"
	if replies := c.query(q.name, redisCall("lrange", q.name, 0, -1)); replies != nil {
		q.saw(c, q.lookUp(c, replies[0]), true)
	}
}
