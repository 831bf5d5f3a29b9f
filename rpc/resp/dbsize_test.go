package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// wantInReply sends commands that are separated by semicolons.
func (c talk) wantInReply(commands, want string) {
	c.t.Helper()
	if got := c.say(strings.ReplaceAll(commands+";", ";", "\r\n")); !strings.Contains(got+" ", want+" ") {
		c.t.Errorf("%s: got %q, want it to contain %q", commands, got, want)
	}
}

func TestSizesAreExactWithoutListing(t *testing.T) {
	for _, db := range []int{0, 16} {
		inBubble(t, func(t *testing.T) {
			records := doortest.NewMeteredStore()
			c := newDoor(t, doortest.NewWithStore(t, records), Config{}).talk(t)
			for _, n := range []int{100, maxCounted + 5000} {
				records.Fill(t, db, n)
				records.Listed.Store(0)
				c.wantInReply(fmt.Sprintf("select %d;dbsize", db), fmt.Sprint(":", n))
				c.wantInReply("info keyspace;set a v px 10;info keyspace", fmt.Sprintf("db%d:keys=%d,expires=1,avg_ttl=0", db, n+1))
				time.Sleep(10 * time.Millisecond)
				c.wantInReply("dbsize", fmt.Sprint(":", n))
				c.wantInReply("set {t}a v;multi;set {t}b v;dbsize;del {t}a;dbsize;set {t}c v;exec", fmt.Sprintf("+OK :%d :1 :%d +OK", n+2, n+1))
				c.wantInReply("del {t}b {t}c;dbsize", fmt.Sprint(":2 :", n))
				if listed := records.Listed.Load(); listed > 10 { // the server's own tasks list single records
					t.Errorf("database %d with %d keys: listed %d records", db, n, listed)
				}
			}
		})
	}
}

func TestSizesWithoutCounts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := newDoor(t, doortest.NewWithStore(t, struct{ node.Store }{store.NewMemory()}), Config{}).talk(t)
		c.wantInReply("mset a v b v;dbsize;keys a*", ":2 *1 $1 a")
		c.wantInReply("select 16;set a v;multi;set b v;dbsize;exec;dbsize", "+OK :2 :2")
		c.wantInReply("info keyspace", "db0:keys=2,expires=0,avg_ttl=0 db16:keys=2,expires=0,avg_ttl=0")
	})
}

func TestSizesDuringAFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		servers := startRing(t, 4)
		c, mset := firstDoor(t, servers, Config{}).talk(t), []string{"mset"}
		for i := range 2 * maxSampled {
			mset = append(mset, fmt.Sprint(i), "v")
		}
		c.ask(mset...)
		servers[1].Stop()
		for range 5 {
			c.wantInReply("dbsize", ":2000")
			c.wantInReply("info keyspace", "db0:keys=2000,expires=0,avg_ttl=0")
			time.Sleep(time.Second)
		}
	})
}

func TestInfoMarksAnOldCount(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		servers := startRing(t, 3)
		c := firstDoor(t, servers, Config{}).talk(t)
		c.ask("set", "k", "v")
		if got := c.ask("info", "keyspace"); !strings.Contains(got, "db0:keys=1,") || strings.Contains(got, "stale") {
			t.Errorf("got %q, want a current count", got)
		}
		servers[1].Stop()
		servers[2].Stop()
		c.wantInReply("info keyspace", "db0:keys=1,expires=0,avg_ttl=0")
		if got := c.ask("info"); !strings.Contains(got, "stale_count_ms:2") {
			t.Errorf("got %q, want the age of the count", got)
		}
		c = firstDoor(t, servers, Config{}).talk(t)
		c.wantInReply("info keyspace", "stale_count_ms:-1")
	})
}

func TestSmallDatabaseDoesNotReadALargeOne(t *testing.T) {
	testtier.FullOnly(t)
	for _, large := range []int{0, 16} {
		inBubble(t, func(t *testing.T) {
			records := doortest.NewMeteredStore()
			c := newDoor(t, doortest.NewWithStore(t, records), Config{AllowFlush: true}).talk(t)
			// The key shares a slot with the single-shard database.
			key, slot := "", ring.Slot([]byte(prefixes[16]))
			for i := 0; ring.Slot([]byte(prefixes[1]+key)) != slot; i++ {
				key = fmt.Sprint("k", i)
			}
			for _, n := range []int{3000, 30_000} {
				records.Fill(t, large, n)
				for command, want := range map[string]string{"dbsize": ":1", "keys *": key, "scan 0": key, "randomkey": key, "flushdb;dbsize": ":0"} {
					records.Listed.Store(0)
					c.wantInReply("select 1;set "+key+" v;"+command, want)
					if listed := records.Listed.Load(); listed > 1100 {
						t.Errorf("%s beside %d keys in database %d: listed %d records, want about a page", command, n, large, listed)
					}
				}
			}
			// A key can even have the hash tag of the single-shard database.
			key = fmt.Sprintf("{%s}x", ring.Tag([]byte(prefixes[16])))
			c.wantInReply("flushdb;set "+key+" v;keys *;dbsize;flushdb;exists "+key, key+" :1 +OK :0")
			c.wantInReply(fmt.Sprintf("select %d;dbsize", large), ":30000")
		})
	}
}

// receiving is a ring that counts the keys that its scans receive from the replicas.
type receiving struct {
	door.Ring
	keys atomic.Int64
}

func (r *receiving) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, o rpc.ScanOptions, fn func(node.Record) error) error {
	only := o.Only
	o.Only = func(key []byte) bool {
		r.keys.Add(1)
		return only(key)
	}
	return r.Ring.Scan(ctx, arc, after, o, fn)
}

func TestReplicasFilterKeysByPrefix(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		records := doortest.NewMeteredStore()
		p := doortest.NewWithStore(t, records)
		r := &receiving{Ring: p}
		c := newDoor(t, p, Config{Keys: door.NewKeys(r)}).talk(t)
		c.wantInReply("select 16", "+OK")
		for _, n := range []int{10_000, 40_000} { // one request does not examine that many
			records.Fill(t, 16, n)
			for pattern, want := range map[string]string{"key:99*": "*111", "key:99?": "*10", "key:99[12]": "*2", `key:99\9`: "*1", "key:99": "*1"} {
				r.keys.Store(0)
				c.wantInReply("keys "+pattern, want)
				if got := r.keys.Load(); got > 111+2 {
					t.Errorf("%s among %d keys: received %d, want those with the prefix, and two cursors", pattern, n, got)
				}
			}
		}
	})
}

// Cluster clients add up the replies of all servers, so each server counts only its own slots.
func TestScopeOnTheClusterPort(t *testing.T) {
	s := &session{cluster: true, slots: &slots{ordered: true}}
	for slot := 10; slot < 20; slot++ {
		s.slots.owners[slot] = 1
	}
	want := []ring.Arc{{After: beginOf(0).Prev(), Through: beginOf(10).Prev()}, {After: beginOf(20).Prev(), Through: beginOf(0).Prev()}}
	if got, ok := s.scope(); !ok || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, ok, want)
	}
}
