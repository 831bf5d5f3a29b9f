package resp

import "testing"

// The members that sets have in common, and so on, also in scripts and transactions, where all keys may be the same.
func TestSeveralSets(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.steps([][2]string{
			{"sadd a 1 2 3", ":3"},
			{"sadd b 2 3 4", ":3"},
			{"sadd c 3", ":1"},
			{"set plain x", "+OK"},
			{"sinter a b c", "*1 $1 3"},
			{"sinter a nosuch", "*0"},
			{"sinter a b plain", wrongType},
			{"sunion c nosuch c", "*1 $1 3"},
			{"sdiff a b", "*1 $1 1"},
			{"sdiff nosuch a", "*0"},
			{"sintercard 2 a b", ":2"},
			{"sintercard 2 a b limit 1", ":1"},
			{"sintercard 2 a nosuch limit 0", ":0"},
			{"sintercard 2 a plain", wrongType},
			{"sintercard 2 a ''", ":0"},
			{"multi", "+OK"},
			{"srem a 2", "+QUEUED"},
			{"sinter a b", "+QUEUED"},
			{"sadd a 2", "+QUEUED"},
			{"sdiff a b c", "+QUEUED"},
			{"sintercard 2 a b", "+QUEUED"},
			{"exec", "*5 :1 *1 $1 3 :1 *1 $1 1 :2"},
		}...)
		c.want("*1 $1 3", "eval", "redis.call('sadd', KEYS[1], 3) return redis.call('sinter', KEYS[1], KEYS[1])", "1", "c")
		c.want("*0", "eval", "return redis.call('sdiff', KEYS[1], KEYS[1])", "1", "c")
		c.say("hello 3\r\n")
		c.want("~1 $1 3", "sinter", "a", "b", "c")
	})
}
