package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// storedBytes returns the total size of all values in a ring, including pages.
func storedBytes(t *testing.T, keys *door.Keys) (n int) {
	t.Helper()
	err := keys.Scan(door.Own(t.Context()), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, func(r node.Record) error {
		n += len(r.Value)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A command that removes most of a large collection frees the space without further writes to the key.
func TestRemovalFreesSpace(t *testing.T) {
	const elements = 400
	name := func(i int) string { return fmt.Sprintf("%0100d", i) }
	fill := map[string][]string{"list": {"rpush", "{t}k"}, "zset": {"zadd", "{t}k"}, "hash": {"hset", "{t}k"}}
	hdel, hset := []string{"hdel", "{t}k"}, []string{"hset", "{t}k"}
	for i := range elements {
		fill["list"] = append(fill["list"], name(i))
		fill["zset"] = append(fill["zset"], fmt.Sprint(i), name(i))
		fill["hash"] = append(fill["hash"], fmt.Sprint(i), name(i))
		if hset = append(hset, fmt.Sprint(i), ""); i%20 != 0 {
			hdel = append(hdel, fmt.Sprint(i))
		}
	}
	inBubble(t, func(t *testing.T) {
		d := start(t)
		d.collections.Small, d.collections.Page, d.collections.Most = 2000, 2000, 64<<10
		c := d.talk(t)
		for _, test := range []struct {
			form    string
			command []string
		}{
			{"list", []string{"ltrim", "{t}k", "-3", "-1"}},
			{"list", []string{"rpop", "{t}k", "397"}},
			{"list", []string{"eval", "redis.call('set', KEYS[2], 1); return redis.call('ltrim', KEYS[1], 0, 2)", "2", "{t}k", "{t}other"}},
			{"list", []string{"set", "{t}k", "v"}},
			{"list", []string{"rename", "{t}other", "{t}k"}},
			{"list", []string{"rename", "other", "{t}k"}},
			{"list", []string{"flushall"}},
			{"zset", []string{"zremrangebyrank", "{t}k", "0", "-4"}},
			{"zset", []string{"zremrangebyscore", "{t}k", "3", "inf"}},
			{"zset", []string{"zrangestore", "{t}k", "{t}k", "0", "2"}},
			{"hash", hdel},
			{"hash", hset},
		} {
			c.ask("del", "{t}k")
			c.ask("mset", "other", "v", "{t}other", "v")
			c.ask(fill[test.form]...)
			c.ask(test.command...)
			time.Sleep(time.Minute)
			if got := storedBytes(t, d.keys); got > elements*100/4 {
				t.Errorf("%.40s: %d bytes are left of %d", strings.Join(test.command, " "), got, elements*100)
			}
		}
	})
}
