package resp

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// replaying is a server that repeats its first result for each key, so that only the frontend is measured.
type replaying struct {
	*node.Process
	results map[string]node.Result
}

func (replaying) ReleasesOps() {}

func (p replaying) DoEach(ctx context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	for i := range ops {
		r, known := p.results[string(ops[i].Key)]
		var err error
		if !known {
			r, err = p.Do(ctx, ops[i])
			p.results[string(ops[i].Key)] = r
		}
		answer(i, r, err)
	}
}

func BenchmarkFrontend(b *testing.B) {
	value := strings.Repeat("v", 100)
	sixteen := func(format string) (commands []string) {
		for i := range 16 {
			commands = append(commands, fmt.Sprintf(format, i))
		}
		return commands
	}
	for _, test := range []struct {
		name     string
		lines    int // of the replies
		commands []string
	}{
		{"get", 1, []string{"GET k"}},
		{"set", 1, []string{"SET k " + value}},
		{"get16", 16, sixteen("GET k%d")},
		{"set16", 16, sixteen("SET k%d " + value)},
		{"incr", 1, []string{"INCR n"}},
		{"multi", 6, []string{"MULTI", "HSET h data " + value, "EXPIRE h 1800", "EXEC"}},
		{"lpush", 1, []string{"LPUSH l " + value}},
		{"brpop", 5, []string{"BRPOP l 1"}},
		{"eval", 1, []string{"EVAL return(redis.call('incr',KEYS[1]))--" + value + " 1 n 1"}},
	} {
		b.Run(test.name, func(b *testing.B) {
			var in []byte
			for _, command := range test.commands {
				args := strings.Fields(command)
				in = fmt.Appendf(in, "*%d\r\n", len(args))
				for _, arg := range args {
					in = fmt.Appendf(in, "$%d\r\n%s\r\n", len(arg), arg)
				}
			}
			p, server := doortest.New(b), replaying{results: map[string]node.Result{}}
			server.Process = p.Core
			d := New(Config{
				Keys: door.NewLocalKeys(p, server), MaxValue: 1 << 20, Metrics: door.NewMetrics("resp"),
				Ring: placed{core: p.Core},
			})
			attach(d, p)
			pipe, _ := net.Pipe()
			d.Session(pipe).Serve(b.Context(), []byte("RPUSH l element\r\n"), new(door.Run))
			clear(server.results)
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				b.Fatal(err)
			}
			frontend := door.NewServer(door.Config{Open: d.Session, Timeout: time.Hour})
			go frontend.Serve(l)
			defer frontend.Stop(context.Background())
			c, err := net.Dial("tcp", l.Addr().String())
			if err != nil {
				b.Fatal(err)
			}
			defer c.Close()
			replies := bufio.NewReader(c)
			b.ReportAllocs()
			for b.Loop() {
				_, _ = c.Write(in) // the read would fail too
				for range test.lines {
					line, err := replies.ReadSlice('\n')
					if err != nil || isErrorReply(line) {
						b.Fatalf("got %q, %v", line, err)
					}
				}
			}
		})
	}
}
