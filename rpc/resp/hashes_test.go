package resp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis"
)

const wrongType = "-" + string(redis.ErrWrongType)

// Several commands on a hash are one change of it, in whatever way they come together.
func TestHashCommandsInOneChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.steps([][2]string{
			{"multi", "+OK"},
			{"hset h a 1", "+QUEUED"},
			{"hincrby h a 2", "+QUEUED"},
			{"hincrby h a x", "+QUEUED"},
			{"hincrbyfloat h b 0.1", "+QUEUED"},
			{"hmget h a b c", "+QUEUED"},
			{"expire h 100", "+QUEUED"},
			{"exec", "*6 :1 :3 -ERR value is not an integer or out of range $3 0.1 *3 $1 3 $3 0.1 $-1 :1"},
		}...)
		c.want("*2 $1 a $1 7", "eval", "redis.call('hdel', KEYS[1], 'b') redis.call('hincrby', KEYS[1], 'a', 4) return redis.call('hgetall', KEYS[1])", "1", "h")
		c.want(":100", "ttl", "h")
	})
}

// A collection may be larger than a value.
func TestLargerThanAValue(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		half := strings.Repeat("x", 600_000)
		c.want(":2", "hset", "h", "one", half, "two", half)
		c.want(":1", "sadd", "s", half)
		c.want(":1", "sadd", "s", half+"y")
		c.want(":1", "hsetnx", "h", "three", half)
		c.want(":600000", "hstrlen", "h", "three")
		c.want(":2", "scard", "s")
		c.want(":0", "hset", "h", "one", "1", "two", "2")
		c.want("*2 $1 1 $1 2", "hmget", "h", "one", "two")
		c.want(":3", "hdel", "h", "one", "two", "three")
		c.want(":0", "exists", "h")
	})
}

// A command may have very many fields.
func TestManyFields(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		const many = 20_000
		set, get, add := []string{"hset", "h"}, []string{"hdel", "h"}, []string{"sadd", "s"}
		for i := range many {
			field := fmt.Sprint("field", i)
			set, get, add = append(set, field, "v"), append(get, field), append(add, field)
		}
		c.want(fmt.Sprint(":", many), set...)
		c.want(":0", set...)
		c.want(fmt.Sprint(":", many), add...)
		c.want(fmt.Sprint(":", many), get...)
		c.want(":0", "exists", "h")
	})
}
