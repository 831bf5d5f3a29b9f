package resp

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// Clients of a process hear of the keys that are deleted or expire at any other, as in a Redis 7.2.11.
func TestEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ring := startRing(t, 3)
		var enter []func() listener
		for _, p := range ring {
			enter = append(enter, open(t, p, Config{Channels: p.Channels}))
		}
		// elsewhere returns the name of a new key that the process with the listener does not own.
		elsewhere := func(what string) string {
			for i := 0; ; i++ {
				key := fmt.Sprint(what, i)
				r, err := ring[1].Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("v")})
				if err != nil {
					t.Fatal(err)
				}
				if r.Owner.Addr != ring[0].Core.Addr() {
					return key
				}
			}
		}
		quiet := elsewhere("quiet")
		hears, c := enter[0](), enter[2]()
		c.say("config get notify-keyspace-events", "*2 $22 notify-keyspace-events $4 gxKE")
		c.say("del "+quiet, ":1") // nobody wants to know
		for _, p := range ring {
			if p.Channels.Heeded() {
				t.Error("a process tells of keys, and nobody has subscribed")
			}
		}
		c.say("config set notify-keyspace-events Ex", "+OK")
		c.say("config set notify-keyspace-events KEm", "-"+string(errEvents))
		hears.say("subscribe __keyevent@0__:del", "*3 $9 subscribe $18 __keyevent@0__:del :1")
		event := func(what, key string) {
			t.Helper()
			hears.hears(what, fmt.Sprintf("*3 $7 message $18 __keyevent@0__:del $%d %s", len(key), key))
		}

		key := elsewhere("redis")
		c.say("del "+key+" missing", ":1")
		event("DEL", key)
		key = elsewhere("go")
		if _, err := ring[1].Client.Do(t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
		event("a delete by a Go program", key)
		key = elsewhere("renamed")
		c.say("rename "+key+" other", "+OK")
		event("RENAME", key)
		c.say("set {a}1 v\r\nmulti\r\nset {a}2 v\r\ndel {a}1\r\nexec", "+OK +OK +QUEUED +QUEUED *2 +OK :1")
		event("EXEC, and nothing of its journal", "{a}1")
		c.say("rpush list x", ":1")
		c.say("lpop list", "$1 x")
		event("LPOP", "list")

		hears.say("psubscribe __key*@3__:*", "*3 $10 psubscribe $12 __key*@3__:* :2")
		c.say("select 3\r\nset k v px 1", "+OK +OK")
		time.Sleep(5 * time.Millisecond)
		c.say("set k w", "+OK") // notices it before the process does by itself
		hears.hears("a key whose time is over", "*4 $8 pmessage $12 __key*@3__:* $16 __keyspace@3__:k $7 expired *4 $8 pmessage $12 __key*@3__:* $22 __keyevent@3__:expired $1 k")
		c.say("del k", ":1")
		hears.hears("DEL", "*4 $8 pmessage $12 __key*@3__:* $16 __keyspace@3__:k $3 del *4 $8 pmessage $12 __key*@3__:* $18 __keyevent@3__:del $1 k")
	})
}

// In an encrypted ring, a client hears of the keys that it may read, and of no others.
func TestEventRights(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		keys := access.NewKeys([]access.Secret{{1}})
		p := doortest.New(t)
		k := localKeys(p)
		k.Guard = access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Now: time.Now}))
		enter := open(t, p, Config{Keys: k, Channels: p.Channels})
		login := func(g access.Grant) listener {
			g.Role, g.Name = access.Client, "web"
			token, err := keys.NewToken(g, time.Now(), time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			c := enter()
			c.say("auth "+token.Text(), "+OK")
			return c
		}
		enter().say("subscribe __keyevent@0__:del", "-NOAUTH Authentication required.")
		some, all := login(access.Grant{Read: []string{"a/"}}), login(access.Grant{All: access.WriteAll})
		some.say("psubscribe *", `-NOPERM client "web" may read a/ only`)
		some.say("psubscribe __key*", "*3 $10 psubscribe $6 __key* :1")
		if _, err := io.WriteString(all, "set b v\r\nset a/1 v\r\ndel b\r\npublish __keyother x\r\ndel a/1\r\n"); err != nil {
			t.Fatal(err)
		}
		some.hears("two deletes", "*4 $8 pmessage $6 __key* $18 __keyspace@0__:a/1 $3 del *4 $8 pmessage $6 __key* $18 __keyevent@0__:del $3 a/1")
	})
}

// On the cluster port, PUBSUB covers one server and notifications cover its slots. A client that uses all servers
// therefore counts each subscriber once and gets each notification once.
func TestPubSubOnClusterPort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		servers := startRing(t, 2)
		d := firstDoor(t, servers, Config{Channels: servers[0].Channels, Ring: thirds()})
		cluster, plain := openPort(t, d.ClusterSession), openPort(t, d.Session)()
		remote := open(t, servers[1], Config{Channels: servers[1].Channels})()
		remote.say("subscribe c r", "*3 $9 subscribe $1 c :1 *3 $9 subscribe $1 r :2")
		cluster().say("subscribe c", "*3 $9 subscribe $1 c :1")
		cluster().say("pubsub numsub c\r\npubsub channels", "*2 $1 c :1 *1 $1 c")
		plain.say("pubsub numsub c\r\npubsub channels", "*2 $1 c :2 *2 $1 c $1 r")

		events := cluster()
		events.say("subscribe __keyevent@0__:del", "*3 $9 subscribe $18 __keyevent@0__:del :1")
		plain.say("mset foo 1 bar 1", "+OK")
		plain.say("del foo", ":1") // slot 12182 belongs to another server
		time.Sleep(time.Second)
		plain.say("del bar", ":1") // slot 5061
		events.hears("del", "*3 $7 message $18 __keyevent@0__:del $3 bar")
	})
}
