package resp

import (
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/redis"
)

const crossed = "-" + string(redis.ErrCrossSlot)

// Commands on several keys with one {tag} change them together. Replies are those of a Redis 7.0.15, but for CROSSSLOT.
func TestSeveralKeys(t *testing.T) {
	for name, lines := range map[string][][2]string{
		"lists": {
			{"rpush {q}1 a b c", ":3"},
			{"lmove {q}1 {q}2 left right", "$1 a"},
			{"rpoplpush {q}1 {q}2", "$1 c"},
			{"lrange {q}2 0 -1", "*2 $1 c $1 a"},
			{"rpoplpush {q}1 {q}1", "$1 b"},
			{"blmove {q}1 {q}2 left left 0", "$1 b"},
			{"exists {q}1", ":0"},
			{"rpoplpush {q}1 {q}2", "$-1"},
			{"lmove {q}1 other left left", crossed},
			{"rpoplpush a b", crossed},
			{"set {q}1 x", "+OK"},
			{"rpoplpush {q}1 {q}2", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
			{"rpoplpush {q}2 {q}1", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
			{"llen {q}2", ":3"},
		},
		"sets": {
			{"sadd {s}1 a b", ":2"},
			{"smove {s}1 {s}2 a", ":1"},
			{"smove {s}1 {s}2 a", ":0"},
			{"smove {s}1 {s}1 b", ":1"},
			{"sadd {s}1 a", ":1"},
			{"watch {s}2", "+OK"},
			{"smove {s}1 {s}2 a", ":1"}, // which has it already, and stays as it is
			{"multi", "+OK"},
			{"scard {s}2", "+QUEUED"},
			{"exec", "*1 :1"},
			{"smembers {s}2", "*1 $1 a"},
			{"sunionstore {s}3 {s}1 {s}2", ":2"},
			{"smove a b c", crossed},
		},
		"strings": {
			{"msetnx {m}1 a {m}2 b", ":1"},
			{"msetnx {m}2 x {m}3 y", ":0"},
			{"mget {m}1 {m}2 {m}3", "*3 $1 a $1 b $-1"},
			{"msetnx {m}1", "-ERR wrong number of arguments for 'msetnx' command"},
			{"msetnx a 1 b 2", crossed},
		},
		"renamed": {
			{"set {r}1 v ex 100", "+OK"},
			{"rename {r}1 {r}2", "+OK"},
			{"ttl {r}2", ":100"},
			{"rename {r}1 {r}2", "-ERR no such key"},
			{"set {r}1 w", "+OK"},
			{"renamenx {r}1 {r}2", ":0"},
			{"renamenx {r}1 {r}3", ":1"},
			{"mget {r}1 {r}2 {r}3", "*3 $-1 $1 v $1 w"},
			{"copy {r}2 {r}3", ":0"},
			{"copy {r}2 {r}3 replace", ":1"},
			{"copy {r}3 {r}3", "-ERR source and destination objects are the same"},
			{"get {r}3", "$1 v"},
		},
		"renamed, with different tags": {
			{"hset h f v", ":1"},
			{"expire h 100", ":1"},
			{"rename h g", "+OK"},
			{"ttl g", ":100"},
			{"hget g f", "$1 v"},
			{"exists h", ":0"},
			{"rename h g", "-ERR no such key"},
			{"set h 1", "+OK"},
			{"renamenx h g", ":0"},
			{"renamenx h f", ":1"},
			{"copy f g", ":0"},
			{"copy f g replace", ":1"},
			{"mget f g h", "*3 $1 1 $1 1 $-1"},
		},
		"EXEC": {
			{"watch {e}1 {e}2", "+OK"},
			{"multi", "+OK"},
			{"set {e}1 1", "+QUEUED"},
			{"rename {e}1 {e}2", "+QUEUED"},
			{"incr {e}2", "+QUEUED"},
			{"get {e}1", "+QUEUED"},
			{"lpush {e}2 x", "+QUEUED"},
			{"exec", "*5 +OK +OK :2 $-1 -WRONGTYPE Operation against a key holding the wrong kind of value"},
			{"get {e}2", "$1 2"},
			{"watch {e}1 f", crossed},
			{"rpush l a b", ":2"},
			{"multi", "+OK"},
			{"lmove l l left right", "+QUEUED"},
			{"rename {e}2 {e}3", "+QUEUED"},
			{"set other 1", "+QUEUED"},
			{"exec", "*3 $1 a +OK +OK"},
		},
		"a script": {
			{"set {l}from 10", "+OK"},
			{"eval \"redis.call('set', KEYS[1], 1) return redis.call('incr', KEYS[1]..':count')\" 1 {l}made", ":1"},
			{"eval \"redis.call('decrby', KEYS[1], 3) redis.call('incrby', KEYS[2], 3) return redis.call('mget', KEYS[1], KEYS[2])\" 2 {l}from {l}to", "*2 $1 7 $1 3"},
			{"eval \"return redis.call('rename', KEYS[1], KEYS[2])\" 2 {l}from {l}to", "+OK"},
			{"get {l}to", "$1 7"},
			{"eval \"return redis.call('get', '{l}other')\" 2 {l}from {l}to", "$-1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c := start(t).talk(t)
				for _, line := range lines {
					got, want := c.say(line[0]+"\r\n"), line[1]
					if before, _, found := strings.Cut(want, " script: "); found {
						got, want = got[:min(len(got), len(before))], before
					}
					if got != want {
						t.Errorf("%s: got %s, want %s", line[0], got, want)
					}
				}
			})
		})
	}
}

// An EXEC on keys with one {tag} is seen as a whole, and none of several clients that do the same gets in the way of
// another.
func TestExecOnSeveralKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		var all sync.WaitGroup
		for range 4 {
			c := d.talk(t)
			all.Go(func() {
				for range 10 {
					if got := c.say("multi\r\nincr {x}1\r\nincr {x}2\r\nexec\r\n"); !strings.Contains(got, "*2 :") {
						t.Errorf("got %s", got)
					}
				}
			})
		}
		watcher := d.talk(t)
		all.Go(func() {
			for range 40 {
				got := strings.Fields(watcher.say("mget {x}1 {x}2\r\nmulti\r\nget {x}1\r\nget {x}2\r\nexec\r\n"))
				if n := len(got); got[n-1] != got[n-3] && got[n-1] != got[n-2] {
					t.Errorf("got %v", got)
				}
			}
		})
		all.Wait()
		if got := watcher.say("mget {x}1 {x}2\r\n"); got != "*2 $2 40 $2 40" {
			t.Errorf("got %s", got)
		}
	})
}
