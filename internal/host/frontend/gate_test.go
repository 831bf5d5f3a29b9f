package frontend

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
)

// gated is a server behind a Gate. Its protocol replies with the input itself.
type gated struct {
	*Gate
	t         *testing.T
	unready   atomic.Bool
	portTaken atomic.Bool
	withdrawn atomic.Bool
	checks    atomic.Int64
	commands  atomic.Int64
	socket    atomic.Pointer[bufconn.Listener]
}

// echo blocks if the input begins with "block", and then replies with the rest. After "hang" it ignores cancellation.
type echo struct{ *gated }

func (e echo) Serve(_ context.Context, in []byte, r *door.Run) int {
	e.commands.Add(1)
	rest, blocks := strings.CutPrefix(string(in), "block")
	switch {
	case blocks:
		r.Wait = func(context.Context) []byte { return []byte(rest) }
	case rest == "hang":
		r.Wait = func(context.Context) []byte {
			<-e.t.Context().Done()
			return nil
		}
	default:
		r.Out = append(r.Out, in...)
	}
	return len(in)
}

func (echo) Close() {}

func startGated(t *testing.T, setting string) *gated {
	g := &gated{t: t}
	g.Gate = NewGate(GateConfig{Timeout: DefaultRespTimeout, Doubtful: func() bool { return false }, Problem: func(context.Context) string {
		g.checks.Add(1)
		if g.unready.Load() {
			return "no quorum"
		}
		return ""
	}})
	g.cfg.Advertise = func(open bool) { g.withdrawn.Store(!open) }
	listen := func() (net.Listener, error) {
		if g.portTaken.Load() {
			return nil, errors.New("address in use")
		}
		g.socket.Store(bufconn.Listen(1 << 10))
		return g.socket.Load(), nil
	}
	server := door.NewServer(door.Config{Open: g.Guard(setting, func(net.Conn) door.Session { return echo{g} })})
	first, _ := listen()
	l := g.Listener(server, first, listen)
	var tasks sync.WaitGroup
	tasks.Go(func() { g.Run(t.Context()) })
	tasks.Go(func() {
		if err := server.Serve(l); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		server.Stop(context.Background())
		tasks.Wait()
		time.Sleep(time.Minute) // for the timers of Disconnect
	})
	return g
}

func (g *gated) dial() net.Conn {
	g.t.Helper()
	c, err := g.socket.Load().Dial()
	if err != nil {
		g.t.Fatal(err)
	}
	g.t.Cleanup(func() { c.Close() })
	return c
}

func (g *gated) wantRefusal() {
	g.t.Helper()
	if c, err := g.socket.Load().Dial(); err == nil {
		c.Close()
		g.t.Error("the port accepts connections")
	}
}

// wantEcho checks that a connection is served.
func (g *gated) wantEcho(c net.Conn, text string) {
	g.t.Helper()
	got := make([]byte, len(strings.TrimPrefix(text, "block")))
	io.WriteString(c, text)
	if _, err := io.ReadFull(c, got); err != nil || !strings.HasSuffix(text, string(got)) {
		g.t.Errorf("%q: got %q, %v", text, got, err)
	}
}

// wantEnd checks what a connection receives before it is closed.
func (g *gated) wantEnd(c net.Conn, want string) {
	g.t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(c); string(got) != want || err != nil {
		g.t.Errorf("got %q, %v; want %q and the end of the connection", got, err, want)
	}
}

func TestGateFollowsReadiness(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := startGated(t, Resp)
		time.Sleep(time.Minute)
		if n := g.checks.Load(); n > 0 {
			t.Errorf("a server without clients was checked %d times", n)
		}
		idle, blocked := g.dial(), g.dial()
		io.WriteString(blocked, "hang")
		for range 10 { // short outages do not add up
			g.unready.Store(true)
			time.Sleep(unreadyGrace - recheckInterval)
			g.unready.Store(false)
			time.Sleep(2 * recheckInterval)
		}
		g.wantEcho(idle, "+OK\r\n")

		g.unready.Store(true)
		g.wantEcho(idle, "-UNAVAILABLE no quorum\r\n") // only the stand-alone port withholds errors
		g.wantEnd(idle, "")
		g.wantEnd(blocked, "")
		g.wantRefusal()

		g.portTaken.Store(true)
		g.unready.Store(false)
		time.Sleep(time.Second)
		if !g.Closed() || !g.withdrawn.Load() {
			t.Error("the Gate counts as open without its port")
		}
		g.portTaken.Store(false)
		time.Sleep(time.Second)
		if g.withdrawn.Load() {
			t.Error("the open port is not advertised")
		}
		g.wantEcho(g.dial(), "+OK\r\n")
	})
}

func TestStandalonePortDisconnectsInsteadOfFailing(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const failed = "+OK\r\n-UNKNOWN the write may take effect\r\n:1\r\n"
		g := startGated(t, RespSingle)
		plain, blocking := g.dial(), g.dial()
		g.wantEcho(plain, failed) // the server is ready, so only the key is unavailable
		g.wantEcho(blocking, "block-UNAVAILABLE no quorum\r\n")

		g.unready.Store(true)
		io.WriteString(plain, failed)
		g.wantEnd(plain, "+OK\r\n")
		g.unready.Store(false) // a command may fail just after the server has recovered
		io.WriteString(blocking, "block-UNAVAILABLE no quorum\r\n")
		g.wantEnd(blocking, "")

		time.Sleep(2 * DefaultRespTimeout)
		g.wantEcho(g.dial(), failed)
	})
}

func TestDroppedClientIsRefusedWithoutGrace(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := startGated(t, RespSingle)
		c := g.dial()
		g.unready.Store(true)
		io.WriteString(c, "-UNAVAILABLE no quorum\r\n")
		g.wantEnd(c, "")
		time.Sleep(recheckInterval)
		if !g.Closed() {
			t.Error("the Gate is open, so the client would be accepted and dropped again")
		}
	})
}

func TestCommandsFromALongPauseAreDiscarded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := startGated(t, Resp)
		busy, idle := g.dial(), g.dial()
		pause := func(d time.Duration) {
			time.Sleep(time.Minute)
			synctest.Wait()
			g.running.Add(-int64(d))
		}
		pause(DefaultRespTimeout - heartbeat)
		g.wantEcho(busy, "+OK\r\n")

		pause(DefaultRespTimeout + heartbeat)
		io.WriteString(busy, "+OK\r\n") // is read before the next heartbeat
		g.wantEnd(busy, "")
		g.wantEnd(idle, "")
		if n := g.commands.Load(); n != 1 {
			t.Errorf("%d commands have run, want 1", n)
		}
		time.Sleep(time.Second)
		g.wantEcho(g.dial(), "+OK\r\n")
	})
}

func TestFirstUnavailable(t *testing.T) {
	for _, c := range []struct{ good, failed string }{
		{"", "-UNAVAILABLE x\r\n+OK\r\n"},
		{"-ERR x\r\n$-1\r\n*-1\r\n*0\r\n_\r\n", "-UNKNOWN x\r\n"},
		{"-EXECABORT Transaction discarded because of previous errors.\r\n", "-EXECABORT Transaction discarded because of: UNAVAILABLE x\r\n"},
		{"+QUEUED\r\n", "*2\r\n%1\r\n+a\r\n:1\r\n-UNKNOWN x\r\n"},
		{"*2\r\n$14\r\n\r\n-UNKNOWN x\r\n\r\n:5\r\n", "-UNAVAILABLE x\r\n"},
		{"$10\r\n-UNKNOWN x\r\n-UNBLOCKED x\r\n", ""},
	} {
		want := len(c.good)
		if c.failed == "" {
			want = -1
		}
		if got := firstUnavailable([]byte(c.good + c.failed)); got != want {
			t.Errorf("%q: got %d, want %d", c.good+c.failed, got, want)
		}
	}
}
