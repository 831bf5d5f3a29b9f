package resp

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// sayLast sends commands, closes the sending side after a pause, and returns all replies.
func sayLast(t *testing.T, d *Door, pause time.Duration, commands string) string {
	t.Helper()
	c := serveSockets(t, door.Config{Open: d.Session, Timeout: time.Minute}).dial(t)
	for command := range strings.SplitSeq(commands, "; ") {
		_, _ = io.WriteString(c, command+"\r\n") // if it fails, a reply is missing
		time.Sleep(pause)
	}
	_ = c.CloseWrite() // likewise
	replies, err := io.ReadAll(c)
	if err != nil {
		t.Errorf("%s: %v", commands, err)
	}
	return strings.Join(strings.Fields(string(replies)), " ")
}

// A client that closes its sending side gets the replies to all commands before the first one that blocks.
func TestHalfClose(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Millisecond} { // with a pause, an event loop starts the first command
		inBubble(t, func(t *testing.T) {
			p, large := doortest.New(t), strings.Repeat("x", 70_000)
			d := newDoor(t, p, Config{Keys: localKeys(faulty{p, func(*node.Op) error {
				time.Sleep(100 * time.Millisecond)
				return nil
			}})})
			other := newDoor(t, p, Config{}).talk(t)
			other.ask("rpush", "l", "a", "b", "c", large)
			other.say("xadd x 1 f v\r\nxgroup create x g 0\r\n")
			for _, test := range [][2]string{
				{"blpop l 0; blpop none l 0; lmpop 2 none l left; incr n", "*2 $1 l $1 a *2 $1 l $1 b *2 $1 l *1 $1 c :1"},
				{"blpop l 0; incr n", "*2 $1 l $70000 " + large + " :2"},
				{"xreadgroup group g c block 0 streams x >; incr n", "*1 *2 $1 x *1 *2 $3 1-0 *2 $1 f $1 v :3"},
				{"lmpop 2 none l left; blpop l 0; incr n", "*-1"},
				{"blpop l 0; incr n", ""},
			} {
				if got := sayLast(t, d, pause, test[0]); got != test[1] {
					t.Errorf("%s: got %.100s, want %.100s", test[0], got, test[1])
				}
			}
			other.ask("rpush", "l", "kept")
			time.Sleep(time.Minute)
			other.steps([2]string{"llen l\r\nget n", ":1 $1 3"})
		})
	}
}

// SUBSCRIBE never counts as blocked, however long the other servers take.
func TestHalfCloseDuringSubscribe(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := startSlowRing(t, 2, 400*time.Millisecond)[0]
		got := sayLast(t, newDoor(t, p, Config{Channels: p.Channels}), 0, "subscribe a; unsubscribe a; ping")
		if want := "*3 $9 subscribe $1 a :1 *3 $11 unsubscribe $1 a :0 +PONG"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// A client that leaves during a failover takes no element, even if its pop has never reached an owner.
func TestClientLeavesBeforeFirstResponse(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var recovered atomic.Bool
		c, producer := withFaults(t, func(*node.Op) error {
			if !recovered.Load() {
				return node.ErrUnreachable
			}
			return nil
		})
		c.waits("blpop l 0")
		_ = c.wire.client.Close() // on purpose
		time.Sleep(50 * time.Millisecond)
		producer.ask("rpush", "l", "job")
		recovered.Store(true)
		time.Sleep(time.Minute)
		producer.want(":1", "llen", "l")
	})
}

// A worker that gives up on a stalled pop does not take a job that is pushed afterward.
func TestClientLeavesDuringStall(t *testing.T) {
	for _, pop := range []string{"brpop l 0", "brpop urgent l 0"} { // an event loop starts only the first
		t.Run(pop, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				var stalls atomic.Bool
				c, producer := withFaults(t, func(op *node.Op) error {
					if op.Kind != node.OpProgram {
						return nil
					}
					if first := stalls.Swap(false); first {
						time.Sleep(500 * time.Millisecond)
					}
					return nil
				})
				stalls.Store(true)
				c.waits(pop)
				time.Sleep(100 * time.Millisecond)
				_ = c.wire.client.Close() // on purpose
				time.Sleep(100 * time.Millisecond)
				producer.ask("rpush", "l", "job")
				time.Sleep(time.Minute)
				if got := producer.ask("llen", "l"); got != ":1" {
					t.Errorf("LLEN returned %s, want :1", got)
				}
			})
		})
	}
}
