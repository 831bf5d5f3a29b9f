package resp

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/deadline"
	"github.com/chordkv/chord/internal/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// replaying is a server that repeats its first result for each key, so that only the frontend is measured.
type replaying struct {
	*node.Process
	results map[string]node.Result
}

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
		commands []string
	}{
		{"get", []string{"GET k"}},
		{"set", []string{"SET k " + value}},
		{"get16", sixteen("GET k%d")},
		{"set16", sixteen("SET k%d " + value)},
		{"incr", []string{"INCR n"}},
		{"multi", []string{"MULTI", "HSET h data " + value, "EXPIRE h 1800", "EXEC"}},
		{"lpush", []string{"LPUSH l " + value}},
		{"brpop", []string{"BRPOP l 1"}},
		{"eval", []string{"EVAL return(redis.call('incr',KEYS[1]))--" + value + " 1 n 1"}},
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
				Programs: func() bool { return true },
			})
			p.Core.SetRunner(d.Runner(nil), nil)
			conn, _ := net.Pipe()
			s := d.Session(conn)
			defer s.Close()
			ctx := (&deadline.Source{Timeout: time.Hour}).After(time.Now())
			var r door.Run
			s.Serve(ctx, []byte("RPUSH l element\r\n"), &r)
			clear(server.results)
			b.ReportAllocs()
			for b.Loop() {
				r = door.Run{Out: r.Out[:0]}
				if s.Serve(ctx, in, &r); r.Wait != nil {
					r.Out = r.Wait(ctx)
				}
				if isErrorReply(r.Out) {
					b.Fatalf("got %q", r.Out)
				}
			}
		})
	}
}
