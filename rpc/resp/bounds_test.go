package resp

import (
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/chordkv/chord/internal/redis"
)

// There may be thousands of idle connections: one keeps neither what it has sent nor room for commands.
func TestIdleKeepsLittle(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := start(t).talk(t)
		c.send("mget a b c\r\n" + strings.Repeat("set k v\r\n", 1000))
		if c.s.pipeline != nil {
			t.Error("the pipeline was not given back")
		}
		for _, arg := range c.s.parser.args[:cap(c.s.parser.args)] {
			if arg != nil {
				t.Errorf("%q is still in memory, with all that came together with it", arg)
			}
		}
		if size := unsafe.Sizeof(*c.s) + unsafe.Sizeof(*c.s.client) + unsafe.Sizeof(*c.s.visitor); size > 512 {
			t.Errorf("it takes %d bytes", size)
		}
	})
}

// An EXEC that would reply with more than fits into memory makes some of its changes, and says of which it does not.
func TestExecRepliesAreBounded(t *testing.T) {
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
