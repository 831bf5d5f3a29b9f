package resp

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

const keyspacePattern = "__keyspace@0__:*"

func (c listener) subscribed() listener {
	c.t.Helper()
	c.say("psubscribe "+keyspacePattern, "*3 $10 psubscribe $16 "+keyspacePattern+" :1")
	return c
}

// hearsEvents checks the next notifications, which are all about one key.
func (c listener) hearsEvents(key, events string) {
	c.t.Helper()
	channel := strings.Replace(keyspacePattern, "*", key, 1)
	for event := range strings.FieldsSeq(events) {
		c.hears(events, fmt.Sprintf("*4 $8 pmessage $16 %s $%d %s $%d %s", keyspacePattern, len(channel), channel, len(event), event))
	}
}

// The parameter applies to the whole ring, and each event arrives once. TestCatalogEvents in tools/doors compares the
// events of all commands with those of Redis.
func TestWriteEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ring := startRing(t, 3)
		enter := openAll(t, ring)
		early, c := enter[0]().subscribed(), enter[1]()
		c.say("config set notify-keyspace-events KEA", "+OK")
		enter[2]().say("config get notify*", "*2 $22 notify-keyspace-events $3 AKE")
		late := enter[2]().subscribed()
		time.Sleep(time.Second)
		want := func(key, events string) {
			t.Helper()
			early.hearsEvents(key, events)
			late.hearsEvents(key, events)
		}
		for key := range strings.FieldsSeq("a b c d e f g h") { // on all owners
			c.say(strings.ReplaceAll("set # 1 ex 9\r\nincr #\r\ndel #\r\nrpush # x\r\nlpop #", "#", key), "+OK :2 :1 :1 $1 x")
			want(key, "set expire incrby del rpush lpop del")
			c.say("set "+key+" v", "+OK")
			want(key, "set")
			c.say("expireat "+key+" 5", ":1")
			want(key, "del")
			c.say("append "+key+" v", ":1")
			want(key, "append")
			c.say(strings.ReplaceAll("mset # 1 # 2 # 3\r\nget #", "#", key), "+OK $1 3")
			want(key, "set set set")
		}
		c.say("flushdb\r\nset k v px 1", "+OK +OK")
		want("k", "set expire expired")
		txn, _ := node.Txn([]node.Op{{Kind: node.OpPut, Key: []byte("{t}a"), Value: []byte("v")}, {Kind: node.OpDelete, Key: []byte("{t}missing")}})
		if _, err := ring[1].Client.Do(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		want("{t}a", "set")
		for classes, events := range map[string]string{"Kl": "rpush del", "El": "del", `""`: "del"} {
			time.Sleep(time.Second) // a del or expired that is in flight when the feed stops can arrive twice
			c.say("config set notify-keyspace-events "+classes, "+OK")
			time.Sleep(time.Second)
			c.say("set k v\r\nrpush l x", "+OK :1")
			c.say("del l", ":1")
			want("l", events)
		}
	})
}

// A subscriber that may have missed events is disconnected, and gets all events after it has subscribed again.
func TestEventsAfterFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ring := startRing(t, 3)
		enter := openAll(t, ring)
		enter[2]().say("config set notify-keyspace-events K$", "+OK")
		before, other := enter[0]().subscribed(), enter[0]().subscribed()
		other.say("punsubscribe", "*3 $12 punsubscribe $16 "+keyspacePattern+" :0")
		ring[2].Stop()
		if rest, err := io.ReadAll(before); len(rest) > 0 || err != nil {
			t.Fatalf("got %q, %v; want a disconnect", rest, err)
		}
		time.Sleep(30 * time.Second)
		after := enter[1]().subscribed()
		for key := range strings.FieldsSeq("a b c d e f g h") {
			other.say("set "+key+" v", "+OK")
			after.hearsEvents(key, "set")
		}
	})
}

// A client hears only of keys that it may read, and cannot turn off the events of others.
func TestWriteEventRights(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter, auth := withGrants(t)
		c, writer := enter(), enter()
		c.say(auth(access.Grant{Read: []string{"a/"}})+"\r\nconfig set notify-keyspace-events KA", "+OK +OK")
		writer.say(auth(access.Grant{All: access.WriteAll})+"\r\nconfig set notify-keyspace-events Kx", "+OK +OK")
		c.subscribed()
		writer.say("set b/1 v\r\nrename b/1 a/1\r\nappend a/1 w", "+OK +OK :2")
		c.hearsEvents("a/1", "rename_to append")
	})
}

// A forced election can lose the parameter. A server must not keep reporting a value that the others do not have.
func TestLostEventParameter(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Channels: p.Channels})
		d.keyEvents.apply(&node.Result{Value: []byte("KEA"), Version: node.Version{Time: 1}})
		openPort(t, d.Session)().say("config get notify*", "*2 $22 notify-keyspace-events $4 "+defaultEvents)
	})
}
