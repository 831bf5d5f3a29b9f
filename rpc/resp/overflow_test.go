package resp

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/doortest"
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
		{"pops", "select 0", "rpush # @ @", "lpop # 3;rpush # x", "*2;@;@;:1", 80_000, testBudget},
		{"one key", "select 0", "rpush l @ @ #", "lpop l 2;lpop l", "*2;@;@;$2;#", 80_000, testBudget},
		{"one shard", "select 16", "rpush # @ @", "lrange # 0 -1;del #", "*2;@;@;:1", 80_000, testBudget},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p, memory := doortest.New(t), door.NewMemoryWithReads(1<<20, int64(test.budget))
				d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Core), MaxValue: test.size + 2000})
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
				server, l := door.NewServer(door.Config{Open: d.Session, Memory: memory}), bufconn.Listen(1<<16)
				go server.Serve(l)
				defer server.Stop(t.Context())
				c, err := l.Dial()
				if err != nil {
					t.Fatal(err)
				}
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
