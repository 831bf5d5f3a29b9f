package resp

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// tools/doors compares DUMP and RESTORE with Redis and Valkey. These tests cover the limits that only Chord has.

func payloadOf(form node.Form, items ...[]byte) string {
	payload, _ := dump.Encode(dump.Value{Form: form, Items: items}) // only streams and sorted sets can fail
	return string(payload)
}

func (c talk) dump(key string) string {
	_, payload, _ := strings.Cut(c.send(bulks("dump", key)), "\r\n")
	return strings.TrimSuffix(payload, "\r\n")
}

// A payload may exceed the limit for a value, because it holds a whole collection. Its elements may not.
func TestRestoreAboveValueLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const limit = 64 << 10
		c, long := newDoor(t, doortest.New(t), Config{MaxValue: limit}).talk(t), strings.Repeat("x", limit)
		reads := map[rune]string{'s': "get %s", 'h': "hgetall %s", 'l': "lrange %s 0 -1", 't': "smembers %s", 'z': "zrange %s 0 -1 withscores", 'x': "xinfo stream %s full"}
		for _, kind := range "hsltzx" {
			fillKey(c, kind, "from", 3, "v")
			for i := range 20 {
				element := fmt.Sprint(i, long[:4000])
				c.ask(map[rune][]string{
					's': {"set", "from", long}, 'h': {"hset", "from", fmt.Sprint(i), element}, 'l': {"rpush", "from", element},
					't': {"sadd", "from", element}, 'z': {"zadd", "from", fmt.Sprint(-i), element}, 'x': {"xadd", "from", "*", "f", element},
				}[kind]...)
			}
			payload := c.dump("from")
			c.want("+OK", "RESTORE", "to", "5000", payload, "replace")
			read := func(key string) string { return c.ask(strings.Fields(fmt.Sprintf(reads[kind], key))...) }
			if got, want := read("to"), read("from"); got != want || len(payload) <= limit {
				t.Errorf("%c, from a payload of %d bytes: got %.300s, want %.300s", kind, len(payload), got, want)
			}
			c.want(":5", "ttl", "to")
		}
		tooLong := "-" + string(redis.ErrStringTooLong)
		c.want(tooLong, "restore", "to", "0", payloadOf(node.Plain, []byte(long+"x")), "replace")
		c.want(tooLong, "restore", "to", "0", payloadOf(node.List, nil, []byte(long+"x")), "replace")
		c.want(":21", "xlen", "to")
	})
}

func TestDumpAndRestoreRefusals(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, memory := doortest.New(t), door.NewMemoryWithReads(4<<20, 4<<20)
		d := newDoor(t, p, Config{MaxValue: 64 << 10})
		p.Core.SetRunner(d.Runner(memory), nil)
		exchange, c, long := serveOnce(t, door.Config{Open: d.Session, Memory: memory}), d.talk(t), strings.Repeat("x", 70_000)
		c.ask("set", "k", "old")
		c.ask("xadd", "ambiguous", "*", "f", long[:16378])
		for _, test := range []struct{ request, want string }{
			{bulks("restore", "k", "0", payloadOf(node.List, make([][]byte, 100_000)...), "replace"), "-ERR the command needs more memory"},
			{bulks("restore", "k", "0", payloadOf(node.Set, nil, nil), "replace"), "-ERR Bad data format"},
			{bulks("restore", "k", "0", long, "replace"), "-ERR DUMP payload version or checksum are wrong"},
			{bulks("restore", "k", long, "x"), "-ERR string exceeds"},
			{bulks("setex", "k", "9", long), "-ERR string exceeds"},
			{bulks("dump", "ambiguous"), "-ERR the stream has a field of a length"},
		} {
			if got := exchange(test.request + "get k\r\n"); !strings.HasPrefix(got, test.want) || !strings.Contains(got, "\nold\r") {
				t.Errorf("%.60q: got %.200q, want %s", test.request, got, test.want)
			}
		}
	})
}

func TestRestoreAtOldOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		c := newDoor(t, p, Config{Keys: localKeys(withoutNewCommands{p})}).talk(t)
		c.want("-"+string(errOldOwner), "restore", "k", "0", payloadOf(node.Plain, nil))
		c.want("-"+string(errOldOwner), "dump", "k")
	})
}
