package host

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// One port can use the whole budget. The other ports then keep only their reserves, and chord doctor reports the server.
func TestPortsShareConnections(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		cfg := inMemory()
		cfg.Listen, cfg.Resp, cfg.RespSingle, cfg.Memcached = "127.0.0.1:7400", "127.0.0.1:6379", "127.0.0.1:6479", "127.0.0.1:11211"
		p, err := startProcess(t.Context(), cfg, Options{processes: 1 << 20}, false) // which leaves it the smallest budget
		if err != nil {
			t.Fatal(err)
		}
		var running sync.WaitGroup
		running.Go(func() { _ = p.run(context.Background(), context.Background(), p.joinAndServe) })
		t.Cleanup(func() {
			p.kill()
			running.Wait()
		})
		for !p.doors.listening.Load() {
			time.Sleep(time.Second)
		}
		fill := func(d *Door) (served []net.Conn) {
			for range 2 * minConns {
				c := visit(t, d)
				_, _ = io.WriteString(c, "PING\r\n") // the reply tells
				if reply, _ := bufio.NewReader(c).ReadString('\n'); reply != "+PONG\r\n" {
					if !strings.Contains(reply, "max number of clients") {
						t.Errorf("%s: got %q", d.Setting, reply)
					}
					break
				}
				served = append(served, c)
			}
			return served
		}
		examine := func() doctor.Report {
			view, err := dash.Collect(t.Context(), []string{cfg.Listen}, client(t, cfg.Listen))
			if err != nil {
				t.Fatal(err)
			}
			return doctor.Examine(view)
		}

		examine()
		used, _ := p.connections.Usage()
		first := fill(p.Doors()[0])
		if used == 0 || len(first) != minConns-used {
			t.Errorf("got %d gRPC and %d Redis connections, want %d together", used, len(first), minConns)
		}
		if got, want := len(fill(p.Doors()[2])), p.connections.Reserve(); got != want {
			t.Errorf("another port served %d clients, want %d", got, want)
		}
		if got := p.connections.refused.Load(); got != 2 {
			t.Errorf("%d refusals were counted, want 2", got)
		}
		put(t, cfg.Listen, "key", "value")
		if r := examine(); len(r.Findings) == 0 || r.Findings[0].ID != "connections" {
			t.Errorf("got %+v", r)
		}
		for _, c := range first {
			c.Close()
		}
		time.Sleep(refusalAge)
		if r := examine(); r.Severity == doctor.Now {
			t.Errorf("after the clients have left: got %+v", r)
		}
		if len(fill(p.Doors()[2])) == 0 {
			t.Error("the other port cannot use the connections that were closed")
		}
	})
}

// With 16,384 open files and 512 MiB, a server has room for 10,000 clients. A smaller one accepts fewer, because it would
// run out of memory as soon as some of them write large values.
func TestBudgetForManyClients(t *testing.T) {
	for mib, want := range map[int64]int{128: 2048, 256: 4096, 512: 11_224} {
		if got := newBudget(mib<<20, 16_384).conns; got != want {
			t.Errorf("%d MiB: got %d connections, want %d", mib, got, want)
		}
	}
}
