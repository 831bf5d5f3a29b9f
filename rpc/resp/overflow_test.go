package resp

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// Commands that work alone also work, in order, in a pipeline whose replies exceed the limits of one run.
func TestPipelineOutgrowsItsRun(t *testing.T) {
	const keys = 24
	for _, test := range []struct {
		name, mode, fill, request, reply string // # is the number of a key, and @ is a value
		size, budget                     int
	}{
		{"reply limit", "select 0", "rpush # @ @", "lrange # 0 -1", "*2;@;@", 800_000, 1 << 30},
		{"reads", "select 0", "rpush # @ @", "lrange # 0 -1", "*2;@;@", 80_000, testBudget},
		{"replicas", "readonly", "rpush # @ @", "lrange # 0 -1", "*2;@;@", 80_000, testBudget},
		{"strings", "select 0", "set # @", "get #;echo x", "@;$1;x", 100_000, testBudget},
		{"deletes", "select 0", "set # @", "get #;del #", "@;:1", 200_000, testBudget},
		{"overwrites", "select 0", "set # @", "get #;set # x", "@;+OK", 200_000, testBudget},
		{"pops", "select 0", "rpush # @ @", "lpop # 3;rpush # x", "*2;@;@;:1", 80_000, testBudget},
		{"one key", "select 0", "rpush l @ @ #", "lpop l 2;lpop l", "*2;@;@;$2;#", 80_000, testBudget},
		{"one shard", "select 16", "rpush # @ @", "lrange # 0 -1;del #", "*2;@;@;:1", 80_000, testBudget},
		{"strings in one shard", "select 16", "set # @", "get #;del #", "@;:1", 200_000, testBudget},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.budget > testBudget {
				testtier.FullOnly(t)
			}
			inBubble(t, func(t *testing.T) {
				p, memory := doortest.New(t), door.NewMemoryWithReads(1<<20, int64(test.budget))
				d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Local()), MaxValue: test.size + 2000})
				p.Core.SetRunner(d.Runner(memory), nil)
				filler, value := d.talk(t), strings.Repeat("v", test.size)
				filler.say(test.mode + "\r\n")
				var request, want strings.Builder
				for i := range keys {
					expand := func(text, value string) string {
						return strings.NewReplacer("#", fmt.Sprint(10+i), "@", value, ";", "\r\n").Replace(text + ";")
					}
					filler.ask(strings.Fields(expand(test.fill, value))...)
					request.WriteString(expand(test.request, ""))
					want.WriteString(expand(test.reply, fmt.Sprintf("$%d\r\n%s", len(value), value)))
				}
				c := serveSockets(t, door.Config{Open: d.Session, Memory: memory}).dial(t)
				defer c.Close()
				_ = c.SetDeadline(time.Now().Add(time.Minute))
				exchange := func(request, want string) {
					_, _ = io.WriteString(c, request) // the read reports a failure
					got := make([]byte, len(want))
					n, err := io.ReadFull(c, got)
					if string(got) != want {
						t.Fatalf("got %.900q, %v", strings.ReplaceAll(string(got[:n]), value, "@"), err)
					}
				}
				for range 6 { // small replies raise the size of a run
					exchange(test.mode+"\r\n", "+OK\r\n")
				}
				exchange(request.String()+"multi\r\nincr n\r\nexec\r\n", want.String()+"+OK\r\n+QUEUED\r\n*1\r\n:1\r\n")
				time.Sleep(time.Second)
				if used := memory.Reads().Used(); used != 0 {
					t.Errorf("%d bytes are still held", used)
				}
			})
		})
	}
}

// lostClient is a connection whose client disconnects while the server waits for it.
type lostClient struct {
	net.Conn
	waiting func()
}

func (c lostClient) SendReplies([]byte, bool) (context.Context, bool) {
	c.waiting()
	return context.Background(), false
}

// Messages do not wait for the client of a pipeline, and those of committed scripts outlast that client.
func TestOverflowPublishesWithoutClient(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server := doortest.New(t)
		d := newDoor(t, server, Config{Channels: server.Channels})
		subscriber := openPort(t, d.Session)()
		subscriber.say("subscribe c", "*3 $9 subscribe $1 c :1")
		expect := func(text string) { subscriber.hears(text, "*3 $7 message $1 c $1 "+text) }
		s := d.talk(t).s
		s.client.conn = lostClient{s.client.conn, func() { expect("a"); expect("b") }}
		p := new(pipeline)
		add := func(readOnly bool, g *group) {
			whole := &wholeCommand{Step: program.Step{Kind: program.Command}, readOnly: readOnly}
			p.calls, p.steps = append(p.calls, call{steps: 1}), append(p.steps, step{whole: whole, group: g})
			p.ops = append(p.ops, node.Op{})
		}
		committed := func(text string) *group {
			return &group{result: program.Result{Messages: []program.Message{{Channel: []byte("c"), Text: []byte(text)}}}}
		}
		announce := func(text string) {
			p.addReply([]byte{}, &outgoing{messages: messagesOf(&committed(text).result, 0), counts: true})
		}
		add(true, &group{err: door.ErrTooMuch})
		add(false, committed("a"))
		announce("b")
		add(false, &group{err: door.ErrTooMuch})
		announce("x")
		add(false, committed("c"))
		p.replyInParts(t.Context(), s, nil, time.Now())
		expect("c")
	})
}
