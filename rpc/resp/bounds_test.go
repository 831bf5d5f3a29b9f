package resp

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// There may be thousands of idle connections: one keeps neither what it has sent nor room for commands.
func TestIdleKeepsLittle(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.send("mget a b c\r\n" + strings.Repeat("set k v\r\n", 1000))
		if c.s.pipeline != nil {
			t.Error("the pipeline was not given back")
		}
		for _, arg := range c.s.parser.Args[:cap(c.s.parser.Args)] {
			if arg != nil {
				t.Errorf("%q is still in memory, with all that came together with it", arg)
			}
		}
		if size := unsafe.Sizeof(*c.s) + unsafe.Sizeof(*c.s.client) + unsafe.Sizeof(*c.s.visitor); size > 576 {
			t.Errorf("it takes %d bytes", size)
		}
	})
}

// An EXEC that would reply with more than fits into memory makes some of its changes, and says of which it does not.
func TestExecRepliesAreBounded(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		const keys = 40
		v := strings.Repeat("v", 1<<20)
		exec := "multi\r\n"
		for i := range keys {
			c.send(fmt.Sprintf("*3\r\n$3\r\nSET\r\n$3\r\nk%02d\r\n$%d\r\n%s\r\n", i, len(v), v))
			exec += fmt.Sprintf("getset k%02d new\r\n", i)
		}
		out := c.send(exec + "exec\r\n")
		refused := strings.Count(out, "-"+string(redis.ErrReplyTooLarge))
		if len(out) > maxReplyBytes+1<<20 || refused < keys-maxReplyBytes>>20 || refused == keys {
			t.Errorf("%d bytes of replies, %d of %d refused", len(out), refused, keys)
		}
		kept := 0
		for i := range keys {
			if c.say(fmt.Sprintf("strlen k%02d\r\n", i)) != ":3" {
				kept++
			}
		}
		if kept != refused {
			t.Errorf("%d changes were refused, and %d values are as they were", refused, kept)
		}
		if out := c.send("multi\r\n" + strings.Repeat("get k00\r\n", 100) + "set k00 " + strings.Repeat("v", 60000) + "\r\n" + "exec\r\n"); len(out) > maxReplyBytes {
			t.Errorf("%d bytes of replies about one key", len(out))
		}
	})
}

// A short request cannot produce an unbounded reply, and the connection stays usable.
func TestRepliesAreBounded(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		large := strings.Repeat("v", 1<<20-100)
		c.ask("hset", "h", "f", large)
		c.ask("set", "k", large)
		tooLarge := "-" + string(redis.ErrReplyTooLarge)
		for _, request := range []string{
			"hmget h" + strings.Repeat(" f", 2000),
			"mget" + strings.Repeat(" k", 2000),
			"command docs" + strings.Repeat(" client", 5000),
			"command info" + strings.Repeat(" client", 5000),
			`eval "local t = {} for i = 1, 200 do t[i] = KEYS[1] end return redis.pcall('mget', unpack(t))" 1 k`,
		} {
			if got := c.send(request + "\r\n"); !strings.HasPrefix(got, tooLarge) {
				t.Errorf("%.30s: got %.80q, want %s", request, got, tooLarge)
			}
		}
		for _, request := range []string{"hmget h" + strings.Repeat(" f", 20), `eval "return string.rep('x', 4e6)" 0`} {
			got := c.send("multi\r\n" + strings.Repeat(request+"\r\n", 100) + "exec\r\n")
			if len(got) > redis.MaxReply+5<<20 || !strings.Contains(got, string(redis.ErrReplyTooLarge)) {
				t.Errorf("100 times %.30s: got %d bytes, ending in %q", request, len(got), got[len(got)-80:])
			}
		}
		c.want("+PONG", "ping")
	})
}

// The limit on page reads applies to all keys of a command together, if the receiving server reads them.
func TestPageReadsAreBounded(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := smallPages(t)
		d.collections.Read = 10_000
		c := d.talk(t)
		var keys []string
		for i := range 8 {
			keys = append(keys, fmt.Sprint("set", i))
			args := []string{"sadd", keys[i]}
			for n := range 100 {
				args = append(args, fmt.Sprintf("%050d", n))
			}
			c.ask(args...)
		}
		c.want(":100", "sintercard", "2", keys[0], keys[1])
		for _, command := range []string{"sintercard 8", "zunion 8", "sunionstore to"} {
			c.want("-"+string(errTooMuch), append(strings.Fields(command), keys...)...)
		}
		c.want(":0", "exists", "to")
	})
}
