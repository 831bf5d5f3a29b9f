package resp

import (
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// A change of a sorted set is a change like others.
func TestSortedSetsAreValues(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value"
		c := start(t).talk(t)
		c.steps([][2]string{
			{"set s x", "+OK"},
			{"zadd s 1 a", wrongType},
			{"zrem s a", wrongType},
			{"zrange s 0 -1", wrongType},
			{"zscan s 0", wrongType},
			{"zadd k 1 a", ":1"},
			{"get k", wrongType},
			{"incr k", wrongType},
			{"append k x", wrongType},
			{"type k", "+zset"},

			{"expire k 100", ":1"},
			{"zadd k 2 b", ":1"},
			{"zrem k a", ":1"},
			{"ttl k", ":100"},
			{"zrem k b", ":1"},
			{"zadd k 1 a", ":1"},
			{"ttl k", ":-1"},

			{"multi", "+OK"},
			{"zadd k 2 b", "+QUEUED"},
			{"zincrby k 5 a", "+QUEUED"},
			{"zpopmin k", "+QUEUED"},
			{"zpopmin k", "+QUEUED"},
			{"zcard k", "+QUEUED"},
			{"set k x", "+QUEUED"},
			{"zcard k", "+QUEUED"},
			{"exec", "*7 :1 $1 6 *2 $1 b $1 2 *2 $1 a $1 6 :0 +OK " + wrongType},
		}...)

		// At most so many in a time, as many applications limit their users.
		const limit = `
		redis.call('zremrangebyscore', KEYS[1], '-inf', ARGV[1] - 60)
		if redis.call('zcard', KEYS[1]) >= 2 then return 0 end
		redis.call('zadd', KEYS[1], ARGV[1], ARGV[1])
		redis.call('expire', KEYS[1], 60)
		return 1`
		for _, at := range [][2]string{{"100", ":1"}, {"130", ":1"}, {"150", ":0"}, {"160", ":1"}} {
			c.want(at[1], "eval", limit, "1", "visits", at[0])
		}
		c.want("*4 $3 130 $3 130 $3 160 $3 160", "zrange", "visits", "0", "-1", "withscores")
	})
}

// A sorted set may be larger than a value.
func TestLargeSortedSet(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		many := func(from, n int) []string {
			args := []string{"zadd", "k"}
			for i := from; i < from+n; i++ {
				args = append(args, fmt.Sprint(-i), fmt.Sprintf("%090d", i))
			}
			return args
		}
		c.want(":10000", many(0, 10_000)...)
		c.want(":500", many(10_000, 500)...)
		c.want(":10500", "zcard", "k")
		c.want(":10499", "zrank", "k", fmt.Sprintf("%090d", 0))
		c.want(":100", "zcount", "k", "-10499", "(-10399")
		c.want(":500", "zremrangebyscore", "k", "-inf", "-10000")
		c.want(":10000", append([]string{"zrem", "k"}, func() (names []string) {
			for i := range 10_000 {
				names = append(names, fmt.Sprintf("%090d", i))
			}
			return names
		}()...)...)
		c.want(":0", "exists", "k")
	})
}

// What is made of several sets is read only, and plain sets are among them.
func TestSortedSetsJoin(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c := d.talk(t)
		c.steps([][2]string{
			{"sadd plain b c", ":2"},
			{"zadd k 1 a 2 b 3 c", ":3"},
			{"zadd l 5 a 7 d inf b", ":3"},
			{"set s x", "+OK"},
			{"zunion 2 k l weights 2 1 withscores", "*8 $1 c $1 6 $1 a $1 7 $1 d $1 7 $1 b $3 inf"},
			{"zunion 2 k plain aggregate min withscores", "*6 $1 a $1 1 $1 b $1 1 $1 c $1 1"},
			{"zinter 3 k l plain", "*1 $1 b"},
			{"zinter 2 k k aggregate max", "*3 $1 a $1 b $1 c"},
			{"zdiff 3 k x plain withscores", "*2 $1 a $1 1"},
			{"zintercard 2 k plain", ":2"},
			{"zintercard 2 k plain limit 1", ":1"},
			{"zintercard 2 k plain limit 0", ":2"},
			{"zintercard 2 k plain limit -1", "-ERR LIMIT can't be negative"},
			{"zunion 2 k s foo", "-WRONGTYPE Operation against a key holding the wrong kind of value"},
			{"zunion 2 k l foo", "-ERR syntax error"},
			{"zunion 0 k", "-ERR at least 1 input key is needed for 'zunion' command"},
			{"zunion 3 k l", "-ERR syntax error"},
			{"zunionstore '' 1 a", "-ERR empty keys are not supported"},
			{"zunion 1 k weights x", "-ERR weight value is not a float"},
			{"command getkeys zunion 2 k l weights 1 2", "*2 $1 k $1 l"},
			{"multi", "+OK"},
			{"zincrby k 10 a", "+QUEUED"},
			{"zunion 1 k", "+QUEUED"},
			{"zcard k", "+QUEUED"},
			{"exec", "*3 $2 11 *3 $1 b $1 c $1 a :3"},
			{"hello 3", "%7 $6 server $5 redis $7 version $5 7.2.0 $5 proto :3 $2 id :1 $4 mode $10 standalone $4 role $6 master $7 modules *0"},
			{"zdiff 2 k plain withscores", "*1 *2 $1 a ,11"},
		}...)
	})
}

// Changes in a row work on the members as they are, whichever way the next command looks at them.
func TestSortedSetsInOneChange(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"multi", "+OK"},
			{"zadd k 2 b -0 a", "+QUEUED"},
			{"zadd k 1 b 3 c", "+QUEUED"},
			{"zscan k 0", "+QUEUED"},
			{"zrem k a", "+QUEUED"},
			{"zscore k a", "+QUEUED"},
			{"type k", "+QUEUED"},
			{"exec", "*6 :2 :1 *2 $1 0 *6 $1 a $1 0 $1 b $1 1 $1 c $1 3 :1 $-1 +zset"},
			{"zrange k 0 -1 withscores", "*4 $1 b $1 1 $1 c $1 3"},
			{"multi", "+OK"},
			{"zrem k b c", "+QUEUED"},
			{"zadd k 1 d", "+QUEUED"},
			{"exec", "*2 :2 :1"},
			{"zcard k", ":1"},
		}...)
	})
}
