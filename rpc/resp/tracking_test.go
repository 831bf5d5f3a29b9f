package resp

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

// tracking switches to RESP3, and turns tracking on.
func (c listener) tracking(mode string) listener {
	c.t.Helper()
	c.say("client reply skip\r\nhello 3\r\nclient tracking on "+mode, "+OK")
	return c
}

const allInvalidated = ">2 $10 invalidate _"

func invalidated(key string) string { return fmt.Sprintf(">2 $10 invalidate *1 $%d %s", len(key), key) }

// hearsNothing checks that no message arrives for longer than any invalidation takes.
func (c listener) hearsNothing() {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	c.say("ping", "+PONG")
}

// openAll starts a Redis frontend on each server, and returns the functions that connect to them.
func openAll(t *testing.T, servers []*doortest.Process) (enter []func() listener) {
	for _, p := range servers {
		enter = append(enter, open(t, p, Config{Channels: p.Channels, AllowFlush: true}))
	}
	return enter
}

// withGrants starts a server that requires tokens. It returns a function that connects, and one that returns AUTH.
func withGrants(t *testing.T) (enter func() listener, auth func(access.Grant) string) {
	secrets, p := access.NewKeys([]access.Secret{{1}}), doortest.New(t)
	k := localKeys(p)
	k.Guard = access.NewGuard(access.NewCertificates(secrets, access.CertificateOptions{Now: time.Now}))
	return open(t, p, Config{Keys: k, Channels: p.Channels}), func(g access.Grant) string {
		g.Role, g.Name = access.Client, "web"
		token, err := secrets.NewToken(g, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		return "auth " + token.Text()
	}
}

// Every way to change a key invalidates it once, in both kinds of database.
func TestEveryChangeInvalidates(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, startRing(t, 3))
		c, writer := enter[0]().tracking(""), enter[1]()
		for _, db := range []string{"0", "17"} {
			c.say("select "+db, "+OK")
			writer.say("select "+db, "+OK")
			for _, step := range []struct{ exists, write, reply string }{
				{":0", "set {t}k 1", "+OK"},
				{":1", "expire {t}k 100", ":1"},
				{":1", "rename {t}k other", "+OK"},
				{":0", "rpush {t}k x", ":1"},
				{":1", "rpoplpush {t}k {t}l", "$1 x"},
				{":0", `eval "return redis.call('incr', KEYS[1])" 1 {t}k`, ":1"},
				{":1", "flushdb", "+OK"},
			} {
				c.say("exists {t}k", step.exists)
				writer.say(step.write, step.reply)
				c.hears(step.write, invalidated("{t}k"))
			}
			c.say("get unchanged", "_")
			writer.say("set {t}k 2", "+OK") // it has not been read again
			c.hearsNothing()
		}
		for range 4 { // at different moments between two sweeps
			writer.say("hset brief f v\r\npexpire brief 1500", ":1 :1")
			expires := time.Now().Add(1500 * time.Millisecond)
			time.Sleep(100 * time.Millisecond)
			c.say("hget brief f", "$1 v")
			c.hears("expiry", invalidated("brief"))
			if late := time.Since(expires); late < 0 || late > 1100*time.Millisecond {
				t.Errorf("the invalidation came %v after the expiry", late)
			}
		}
	})
}

func TestTrackingModes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, []*doortest.Process{doortest.New(t)})[0]
		for _, test := range []struct{ mode, reads, replies, tracked string }{
			{"", "mget a b", "*2 _ _", "a b"},
			{"", `eval_ro "return 1" 1 b`, ":1", "b"},
			{"", "multi;get a;discard", "+OK +QUEUED +OK", ""},
			{"", "get a;client tracking off", "_ +OK", ""},
			{"", "get a;reset", "_ +RESET", ""},
			{"", "select 1;get a", "+OK _", ""},
			{"optin", "get a;client caching yes;get b;get c", "_ +OK _ _", "b"},
			{"optin", "client caching yes;ping;get a", "+OK +PONG _", ""},
			{"optin", "client caching yes;multi;get a;get b;exec;get c", "+OK +OK +QUEUED +QUEUED *2 _ _ _", "a b"},
			{"optout", "get a;client caching no;get b;get c", "_ +OK _ _", "a c"},
		} {
			c, writer := enter().tracking(test.mode), enter()
			c.say(strings.ReplaceAll(test.reads, ";", "\r\n"), test.replies)
			for _, key := range []string{"a", "b", "c"} {
				writer.say("set "+key+" v", "+OK")
				if strings.Contains(test.tracked, key) {
					c.hears(test.reads, invalidated(key))
				}
			}
			writer.say("del a b c", ":3")
			c.hearsNothing()
		}
		c := enter()
		c.say("client tracking on", "-"+string(errTrackingRESP2))
		c.say("client caching yes", "-"+string(errNotTracking))
		c.tracking("optin").say("client tracking on optout", "-"+string(errOtherMode))
		c.say("client tracking on optin optout", "-"+string(errBothModes))
		c.say("client tracking on bcast", "-ERR CLIENT TRACKING does not support BCAST; use the default mode, OPTIN or OPTOUT, with RESP3")
	})
}

// A client sees its own write, and an invalidation that has overtaken a reply follows that reply too.
func TestOrderOfInvalidations(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, []*doortest.Process{doortest.New(t)})[0]
		c, writer := enter().tracking(""), enter()
		c.say("get k", "_")
		c.say("setnx k v", invalidated("k")+" :1")
		c.hearsNothing()
		c.say("get k\r\nset k w", invalidated("k")+" $1 v "+invalidated("k")+" +OK")
		c.hearsNothing()
		c.say("echo x\r\nget k\r\nset k x", invalidated("k")+" $1 x $1 w "+invalidated("k")+" +OK") // not on the event loop
		c.hearsNothing()

		c.say("multi\r\nget k\r\nexec\r\nwatch k", invalidated("k")+" +OK +QUEUED *1 $1 x "+invalidated("k")+" +OK")
		c.hearsNothing()

		c.say("ping\r\nxread block 1000 streams s 5", "+PONG")
		time.Sleep(100 * time.Millisecond)
		writer.say("xadd s 1 f v", "$3 1-0")
		c.hears("a blocked read", invalidated("s")+" _ "+invalidated("s"))
	})
}

// A client learns nothing about a key that it may not read.
func TestTrackingRights(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter, auth := withGrants(t)
		c, writer := enter(), enter()
		writer.say(auth(access.Grant{All: access.WriteAll}), "+OK")
		c.say(auth(access.Grant{All: access.ReadAll}), "+OK")
		c.tracking("").say("get b/1", "_")
		c.say(auth(access.Grant{Read: []string{"a/"}}), allInvalidated+" +OK")
		c.say("get b/2", `-NOPERM client "web" may read a/ only`)
		c.say("get a/1", "_")
		writer.say("mset b/1 v b/2 v a/1 v", "+OK")
		c.hears("mset", invalidated("a/1"))
		c.hearsNothing()
	})
}

// A full table invalidates the keys that it drops.
func TestTrackedKeysAreBounded(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Channels: p.Channels})
		d.tracked.MaxBytes = 10_000
		c := &cachingClient{listener: openPort(t, d.Session)().tracking(""), values: make(map[string]int)}
		go c.receive()
		var keys []string
		for i := range 100 {
			keys = append(keys, fmt.Sprintf("%0500d", i))
			c.poll(keys[i:])
			time.Sleep(time.Millisecond)
		}
		if n := len(c.poll(keys)); n < 10 || n > 20 {
			t.Errorf("the client has cached %d keys of 500 bytes, want 10 to 20", n)
		}
	})
}

// A name that is too long for a key does not displace other keys.
func TestOversizedKeysAreNotTracked(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		d := newDoor(t, p, Config{Channels: p.Channels})
		d.tracked.MaxBytes = 1000
		c := openPort(t, d.Session)().tracking("")
		c.say("get k", "_")
		want := ":1" // a frontend that belongs to no server does not know the limit
		if testsAtOwner(t) {
			want = "-ERR the key has 2003 bytes, but the limit is 1024"
		}
		c.say(`eval_ro "return 1" 2 {t}k {t}`+strings.Repeat("k", 2000), want)
		c.hearsNothing()
	})
}

func TestTrackingOfScripts(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, startRing(t, 3))[0]
		around := func(reply, messages string) string { return messages + " " + reply + " " + messages }
		const readB = `eval_ro "return redis.call('exists', '{t}b', '{t}b')" `
		for _, db := range []string{"0", "17"} {
			c := enter().tracking("")
			c.say("select "+db, "+OK")
			c.say(readB+"1 {t}b", ":0")
			c.hearsNothing()
			c.say(readB+"0", invalidated("{t}b")+" "+around(":0", invalidated("{t}b")))
			for range 2 { // the second call is on the event loop
				c.say(readB+"1 {t}a", around(":0", invalidated("{t}a")+" "+invalidated("{t}b")))
			}
			c.say(`eval_ro "for i = 1, 100 do redis.call('get', '{t}' .. i) end" 0`, around("_", allInvalidated))
			c.hearsNothing()

			c = enter().tracking("optin")
			c.say("select "+db, "+OK")
			c.say(readB+"0", ":0")
			c.say("client caching yes\r\nget k", "+OK _")
			c.say(`eval "return redis.call('incr', KEYS[1])" 1 k`, invalidated("k")+" :1")
			c.hearsNothing()
		}
	})
}

// A server cannot place keys before it has joined a ring.
func TestTrackingOutsideARing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		var sent string
		c := newDoor(t, p, Config{Channels: p.Channels}).tracked.NewClient(func(messages []byte) { sent += string(messages) })
		defer c.Close()
		c.Track(0, []byte("first"), 0)
		synctest.Wait() // no other task may see the change
		p.Core.SetPlacement(ring.Unplaced)
		c.Track(0, []byte("k"), 0)
		p.Core.SetPlacement(ring.BySlot)
		if got := strings.Join(strings.Fields(sent), " "); got != invalidated("k") {
			t.Errorf("got %q, want %q", got, invalidated("k"))
		}
	})
}
