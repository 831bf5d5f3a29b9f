package resp

import (
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/redis"
)

// steps says lines on a connection and compares the replies.
func (c talk) steps(lines ...[2]string) {
	c.t.Helper()
	for _, line := range lines {
		if got := c.say(line[0] + "\r\n"); got != line[1] {
			c.t.Errorf("%s: got %s, want %s", line[0], got, line[1])
		}
	}
}

func TestTransactions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		start(t).talk(t).steps([][2]string{
			{"multi", "+OK"},
			{"multi", "-ERR MULTI calls can not be nested"},
			{"set a 1", "+QUEUED"},
			{"exec", "*1 +OK"},
			{"exec", "-ERR EXEC without MULTI"},
			{"discard", "-ERR DISCARD without MULTI"},
			{"multi", "+OK"},
			{"nosuch", "-ERR unknown command 'nosuch', with args beginning with:"},
			{"set a 2", "+QUEUED"},
			{"exec", "-EXECABORT Transaction discarded because of previous errors."},
			{"get a", "$1 1"},
			{"multi", "+OK"},
			{"set a b c d", "+QUEUED"},
			{"incr a", "+QUEUED"},
			{"ping", "+QUEUED"},
			{"expire a 100", "+QUEUED"},
			{"mget a b a", "+QUEUED"},
			{"set b x", "+QUEUED"},
			{"incr b", "+QUEUED"},
			{"select 1", "+QUEUED"},
			{"get a", "+QUEUED"},
			{"exec", "*9 -ERR syntax error :2 +PONG :1 *3 $1 2 $-1 $1 2 +OK -ERR value is not an integer or out of range +OK $-1"},
			{"select 0", "+OK"},
			{"ttl a", ":100"},
			{"multi", "+OK"},
			{"set a 3", "+QUEUED"},
			{"discard", "+OK"},
			{"get a", "$1 2"},
			{"multi", "+OK"},
			{"exec", "*0"},
		}...)
	})
}

func TestWatch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		one, other := d.talk(t), d.talk(t)
		const crossSlot = "-" + string(redis.ErrCrossSlot)
		one.steps([][2]string{
			{"watch k", "+OK"},
			{"multi", "+OK"},
			{"watch k", "-ERR WATCH inside MULTI is not allowed"},
			{"incr k", "+QUEUED"},
			{"exec", "*1 :1"},
			{"watch k", "+OK"},
			{"get k", "$1 1"},
			{"multi", "+OK"},
			{"set k 2", "+QUEUED"},
			{"ping", "+QUEUED"},
		}...)
		other.steps([2]string{"set k 7", "+OK"})
		one.steps([2]string{"exec", "*-1"}, [2]string{"get k", "$1 7"})

		for _, change := range [][2]string{{"set k 7", "+OK"}, {"expire k 100", ":1"}, {"del k", ":1"}, {"set k 7", "+OK"}} {
			one.steps([2]string{"watch k", "+OK"})
			other.steps(change)
			one.steps([2]string{"multi", "+OK"}, [2]string{"get k", "+QUEUED"}, [2]string{"exec", "*-1"})
		}
		one.steps([2]string{"watch gone", "+OK"})
		other.steps([2]string{"set gone 1", "+OK"}, [2]string{"del gone", ":1"})
		one.steps([2]string{"multi", "+OK"}, [2]string{"set gone 1", "+QUEUED"}, [2]string{"exec", "*-1"})

		one.steps([][2]string{
			{"watch k", "+OK"},
			{"unwatch", "+OK"},
			{"watch k k", "+OK"},
			{"watch l", crossSlot},
			{"multi", "+OK"},
			{"set l 1", "+QUEUED"},
			{"get k", "+QUEUED"},
			{"exec", crossSlot},
			{"exists l", ":0"},
			{"watch k l", crossSlot},
			{"discard", "-ERR DISCARD without MULTI"},
			{"reset", "+RESET"},
			{"watch {a}k", "+OK"},
			{"multi", "+OK"},
			{"zunionstore {a}k 1 {b}k", "+QUEUED"},
			{"exec", crossSlot},
		}...)
		if list := other.say("client list\r\n"); !strings.Contains(list, "cmd=exec") {
			t.Errorf("after EXEC the client has not done that last: %s", list)
		}
	})
}

// What a transaction does to a key is never seen in parts, and no change of it is lost.
func TestTransactionsAreAtomic(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		const clients, times = 4, 25
		var all sync.WaitGroup
		for range clients {
			c := d.talk(t)
			all.Go(func() {
				for range times {
					got := c.say("multi\r\nincr n\r\nappend n 0\r\nget n\r\nset n 0\r\nincrby m 2\r\nget m\r\nexec\r\n")
					if !strings.Contains(got, "*6 :1 :2 $2 10 +OK :") {
						t.Errorf("got %s", got)
					}
				}
			})
		}
		all.Wait()
		if got, want := d.talk(t).say("get m\r\n"), "$3 "+strconv.Itoa(2*clients*times); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
