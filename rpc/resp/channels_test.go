package resp

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/door"
)

// listener is a client with a connection to a process, which may be told something at any time.
type listener struct {
	t *testing.T
	net.Conn
}

// open has clients of Redis come in, and returns what lets one in.
func open(t *testing.T, p *doortest.Process, cfg Config) func() listener {
	return openPort(t, newDoor(t, p, cfg).Session)
}

func openPort(t *testing.T, session func(net.Conn) door.Session) func() listener {
	t.Helper()
	l := serveSockets(t, door.Config{Open: session})
	return func() listener { return listener{t, l.dial(t)} }
}

// say sends a command and checks what comes, in which a space stands for each end of a line. It is as long as it should
// be: what else there is comes later.
func (c listener) say(line, want string) {
	c.t.Helper()
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
	c.hears(line, want)
}

func (c listener) hears(why, want string) {
	c.t.Helper()
	if !strings.HasPrefix(want, "-") {
		want = strings.ReplaceAll(want, " ", "\r\n")
	}
	got := make([]byte, len(want)+2)
	_ = c.SetReadDeadline(time.Now().Add(20 * time.Second))
	if n, err := io.ReadFull(c, got); err != nil || string(got) != want+"\r\n" {
		c.t.Fatalf("%s: got %q, want %q, %v", why, got[:n], want, err)
	}
}

const confined = "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"

// Who subscribes at one process hears what is published at another. Replies are those of a Redis 7.2.11.
func TestChannels(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ring := startRing(t, 3)
		var enter []func() listener
		for _, p := range ring {
			enter = append(enter, open(t, p, Config{Channels: p.Channels}))
		}
		a, b, c := enter[0](), enter[1](), enter[2]()
		a.say("unsubscribe", "*3 $11 unsubscribe $-1 :0")
		a.say("punsubscribe x y", "*3 $12 punsubscribe $1 x :0 *3 $12 punsubscribe $1 y :0")
		a.say("subscribe c1 c2 c1", "*3 $9 subscribe $2 c1 :1 *3 $9 subscribe $2 c2 :2 *3 $9 subscribe $2 c1 :2")
		b.say("publish c1 one", ":1")
		a.hears("publish", "*3 $7 message $2 c1 $3 one")
		a.say("psubscribe c*", "*3 $10 psubscribe $2 c* :3")
		a.say("ssubscribe s", "*3 $10 ssubscribe $1 s :1")
		a.say("get k", "-ERR Can't execute 'get': "+confined)
		a.say("client id", "-ERR Can't execute 'client|id': "+confined)
		a.say("ping", "*2 $4 pong $0 ")
		a.say("ping x", "*2 $4 pong $1 x")
		a.say("subscribe", "-ERR wrong number of arguments for 'subscribe' command")

		c.say("hello 3", "%7 $6 server $5 redis $7 version $5 7.2.0 $5 proto :3 $2 id :1 $4 mode $10 standalone $4 role $6 master $7 modules *0")
		c.say("subscribe c1", ">3 $9 subscribe $2 c1 :1")
		c.say("client reply off\r\nsubscribe c2\r\nunsubscribe c2\r\nping\r\nclient reply on", ">3 $9 subscribe $2 c2 :2 >3 $11 unsubscribe $2 c2 :1 +OK")
		c.say("get k", "_")
		c.say("unsubscribe x", ">3 $11 unsubscribe $1 x :1")

		b.say("publish c1 two", ":3")
		a.hears("publish", "*3 $7 message $2 c1 $3 two *4 $8 pmessage $2 c* $2 c1 $3 two")
		c.hears("publish", ">3 $7 message $2 c1 $3 two")
		b.say("spublish s x", ":1")
		a.hears("spublish", "*3 $8 smessage $1 s $1 x")

		d := enter[2]()
		d.say("pubsub channels", "*2 $2 c1 $2 c2")
		d.say("pubsub channels *2", "*1 $2 c2")
		d.say("pubsub channels a b", "-ERR unknown subcommand or wrong number of arguments for 'channels'. Try PUBSUB HELP.")
		d.say("pubsub numsub", "*0")
		d.say("pubsub numsub c1 x", "*4 $2 c1 :2 $1 x :0")
		d.say("pubsub numpat", ":1")
		d.say("pubsub shardchannels", "*1 $1 s")
		d.say("pubsub shardnumsub s c1", "*4 $1 s :1 $2 c1 :0")

		// What else came with a message is there before it.
		d.say("select 3\r\nmulti\r\npublish c2 m\r\nset k v\r\nexec", "+OK +OK +QUEUED +QUEUED *2 :2 +OK")
		a.hears("exec", "*3 $7 message $2 c2 $1 m *4 $8 pmessage $2 c* $2 c2 $1 m")
		d.say("multi", "+OK")
		d.say("subscribe c", "-ERR Command not allowed inside a transaction")
		d.say("exec", "-EXECABORT Transaction discarded because of previous errors.")
		d.say(`eval "redis.call('set', KEYS[1], 'w'); redis.call('publish', 'c1', 'l') return 1" 1 k`, ":1")
		a.hears("eval", "*3 $7 message $2 c1 $1 l *4 $8 pmessage $2 c* $2 c1 $1 l")
		c.hears("eval", ">3 $7 message $2 c1 $1 l")
		d.say("watch k\r\nset k x\r\nmulti\r\nset k y\r\npublish c2 never\r\nexec", "+OK +OK +OK +QUEUED +QUEUED *-1")

		ring[1].Stop()
		d.say("publish c2 n", ":2")
		a.hears("publish", "*3 $7 message $2 c2 $1 n *4 $8 pmessage $2 c* $2 c2 $1 n")
		a.say("unsubscribe c2", "*3 $11 unsubscribe $2 c2 :2")
		a.say("reset", "+RESET")
		a.say("get k", "$-1")
		d.say("publish c2 o", ":0")
		a.say("subscribe c2\r\nquit", "*3 $9 subscribe $2 c2 :1 +OK")
	})
}

// No way to publish takes what the processes could not tell each other.
func TestLargeMessages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := open(t, doortest.New(t), Config{})()
		const large = "-ERR string exceeds maximum allowed size (proto-max-bulk-len); the size of a value is limited by chordd --max-value-bytes"
		name := strings.Repeat("c", maxChannel+1)
		c.say("publish "+name+" x", "-"+string(errChannel))
		c.say("spublish "+name+" x", "-"+string(errChannel))
		c.say("publish "+name[1:]+" x", ":0")
		c.say("multi\r\npublish "+name+" x\r\nexec", "+OK +QUEUED *1")
		c.hears("exec", "-"+string(errChannel))
		c.say(`eval "return redis.pcall('publish', string.rep('c', 1025), 'x')" 0`, "-"+string(errChannel))
		c.say(`eval "return redis.pcall('publish', 'c', string.rep('x', 1048577))" 0`, large)
		c.say(`eval "return redis.pcall('spublish', 'c', string.rep('x', 1048577))" 0`, large)
		c.say(`eval "return redis.call('publish', 'c', string.rep('x', 1048576))" 0`, ":0")
	})
}

// In an encrypted ring, a channel is like a key of its name: who may read that may subscribe, who may write it publish.
func TestChannelRights(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		keys := access.NewKeys([]access.Secret{{1}})
		p := doortest.New(t)
		k := localKeys(p)
		k.Guard = access.NewGuard(access.NewCertificates(keys, access.CertificateOptions{Now: time.Now}))
		enter := open(t, p, Config{Keys: k})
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
		enter().say("subscribe a", "-NOAUTH Authentication required.")
		reader, writer := login(access.Grant{Read: []string{"a/"}}), login(access.Grant{Write: []string{"a/"}})
		const refused = "-NOPERM client \"web\" may "
		reader.say("publish a/b x", refused+"not write")
		reader.say(`eval "return redis.pcall('publish', 'a/b', '').err:sub(1, 6)" 0`, "$6 NOPERM")
		for _, line := range []string{"subscribe a", "psubscribe *", "psubscribe a*", "ssubscribe b", "pubsub numsub b", "pubsub numpat"} {
			reader.say(line, refused+"read a/ only")
		}
		reader.say("psubscribe a/*", "*3 $10 psubscribe $3 a/* :1")
		writer.say("publish a/b x", ":1")
		writer.say("publish b x", refused+"write a/ only")
		writer.say("subscribe a/b", "*3 $9 subscribe $3 a/b :1")
	})
}

// A subscriber for which another server has dropped messages is disconnected before the next message.
func TestSubscriberWithGapIsDisconnected(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		ring := startRing(t, 2)
		bus, sender := ring[0].Channels, ring[1].Core.Nodes()[0].Addr
		c := open(t, ring[0], Config{Channels: bus})()
		c.say("subscribe a", "*3 $9 subscribe $1 a :1")
		wanted, err := bus.Relay(t.Context(), &chordv1.RelayRequest{Addr: sender, Turn: 1, Unaware: true})
		if err == nil {
			_, err = bus.Relay(t.Context(), &chordv1.RelayRequest{
				Addr: sender, Turn: 2, Missed: wanted.GetWants().GetChanged(), Publications: []*chordv1.Publication{{Channel: []byte("a")}},
			})
		}
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
