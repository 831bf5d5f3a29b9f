package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// setKeys sets the keys k0, k1 and so on, and returns their names in sorted order.
func setKeys(c talk, n int) (names []string) {
	args := []string{"mset"}
	for i := range n {
		names = append(names, fmt.Sprint("k", i))
		args = append(args, names[i], "v")
	}
	c.ask(args...)
	slices.Sort(names)
	return names
}

// namesIn returns the bulk strings of a reply.
func namesIn(reply string) []string {
	return slices.DeleteFunc(strings.Fields(reply), func(s string) bool { return s[0] == '*' || s[0] == '$' })
}

// widestScan is a ring that records the largest share of the ring that a scan has covered, in billionths.
type widestScan struct {
	door.Ring
	share *atomic.Int64
}

func (r widestScan) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, opts rpc.ScanOptions, fn func(node.Record) error) error {
	r.share.Store(max(r.share.Load(), int64(arc.Share()*1e9)))
	return r.Ring.Scan(ctx, arc, after, opts, fn)
}

func TestSingleShardListing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var share atomic.Int64
		p := doortest.New(t)
		d := newDoor(t, p, Config{Keys: localKeys(widestScan{p, &share}), AllowFlush: true})
		c := d.single(t)
		want := setKeys(c, 1200)
		d.talk(t).ask("set", "k{"+string(ring.Tag([]byte(c.s.prefix())))+"}", "in the same key range")

		const scan = "return redis.call('scan', ARGV[1])"
		for name, commands := range map[string][][]string{
			"SCAN":                          {{"scan"}},
			"SCAN in a script":              {{"eval", scan, "0"}},
			"SCAN in and outside of script": {{"scan"}, {"eval", scan, "0"}},
		} {
			var got []string
			pages := 0
			for cursor := "0"; pages == 0 || cursor != "0"; pages++ {
				page := namesIn(c.ask(append(commands[pages%len(commands)], cursor)...))
				cursor, got = page[0], append(got, page[1:]...)
			}
			if slices.Sort(got); !slices.Equal(got, want) || pages < 3 {
				t.Errorf("%s: got %d keys in %d pages, want each of %d once", name, len(got), pages, len(want))
			}
		}
		for _, command := range [][]string{{"keys", "*"}, {"eval", "return redis.call('keys', '*')", "0"}} {
			if got := namesIn(c.ask(command...)); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
				t.Errorf("%s: got %d keys, want %d", command, len(got), len(want))
			}
		}
		for _, command := range [][]string{{"randomkey"}, {"eval", "return redis.call('randomkey')", "0"}} {
			if got := namesIn(c.ask(command...)); len(got) != 1 || !slices.Contains(want, got[0]) {
				t.Errorf("%s: got %q", command, got)
			}
		}
		c.want(":1200", "dbsize")
		if n, err := d.countShard(t.Context(), c.s.db, 400); err != nil || n.Keys < 1000 || n.Keys > 1400 {
			t.Errorf("the estimate for 1,200 keys is %d, %v", n.Keys, err)
		}
		c.steps([2]string{"flushdb\r\nflushall\r\ndbsize\r\nrandomkey", "+OK +OK :0 $-1"})
		if share.Load() > 0 {
			t.Errorf("a scan covered %d billionths of the ring", share.Load())
		}
	})
}

// A script or transaction lists the keys as its own earlier commands have left them.
func TestListingSeesOwnWrites(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := startDoors(t, 3)[0]
		c := d.single(t)
		fillHash(c, "paged", 300)
		c.steps([2]string{"set deleted v\r\nset retyped v\r\nset gone v\r\ndel gone\r\nset expired v px 1", "+OK +OK +OK :1 +OK"})
		const script = `
			local function sorted(list) table.sort(list) return table.concat(list, ',') end
			redis.call('del', 'deleted', 'retyped')
			redis.call('hset', 'retyped', 'f', 'v')
			redis.call('set', 'new', 'v')
			return {sorted(redis.call('keys', '*')), sorted(redis.call('scan', 0, 'type', 'hash')[2]),
				sorted(redis.call('scan', 0, 'match', '*ed')[2]), redis.call('dbsize'), #redis.call('keys', '')}`
		c.want("*5 $17 new,paged,retyped $13 paged,retyped $13 paged,retyped :3 :0", "eval", script, "0")

		c.ask("watch", "new")
		c.exec("dbsize; del new retyped; randomkey; rename paged moved; keys *; scan 0; del moved; randomkey",
			"*8 :3 :2 $5 paged +OK *1 $5 moved *2 $1 0 *1 $5 moved :1 $-1")

		if got := d.talk(t).say(bulks("eval", "return redis.call('keys', '*')", "0")); !strings.Contains(got, "--resp-single") {
			t.Errorf("in an ordinary database: got %s", got)
		}
	})
}

// A script never sees both or neither name of a key that clients of other servers keep renaming.
func TestListingIsSnapshot(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		reader := doors[0].single(t)
		reader.ask("set", "name0", "v")
		const rename = "redis.call('rename', redis.call('keys', 'name*')[1], 'name' .. redis.call('incr', 'n'))"
		whileWriting(t, doors, func(c talk, _ int) {
			c.ask("select", "16")
			c.ask("eval", rename, "0")
		}, func() {
			reader.want(":1", "eval_ro", "return #redis.call('keys', 'name*')", "0")
		})
	})
}

func TestListingIsBounded(t *testing.T) {
	testtier.FullOnly(t)
	inBubble(t, func(t *testing.T) {
		c := start(t).single(t)
		setKeys(c, 2000)
		const script = "for i = 1, tonumber(ARGV[1]) do redis.call('keys', 'none') end return 1"
		if got := c.say(bulks("eval", script, "0", "51")); !strings.Contains(got, "at most 100,000 keys") {
			t.Errorf("got %s", got)
		}
		c.want(":1", "eval", script, "0", "1")
	})
}
