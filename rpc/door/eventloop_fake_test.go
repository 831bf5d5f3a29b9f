package door

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/epoll"
)

// patience only limits how long a failing test takes.
const patience = time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for began := time.Now(); !holds(); time.Sleep(100 * time.Microsecond) {
		if time.Since(began) > patience {
			t.Fatal("timed out waiting until", what)
		}
	}
}

// heldOp is an operation that the test answers.
type heldOp struct {
	node.Op
	answer func(value string, err error)
}

// heldServer is a Local that passes its operations to the test.
type heldServer chan heldOp

func (heldServer) Do(context.Context, node.Op) (node.Result, error) { panic("no value is large") }

func (s heldServer) DoEach(_ context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	for i, op := range ops {
		if string(op.Key) == "panic" {
			panic("in DoEach")
		}
		s <- heldOp{op, func(value string, err error) { answer(i, node.Result{Value: []byte(value)}, err) }}
	}
}

// lineSession takes one line per run. Its reply names the method that has ended the run. The commands are:
//
//	do KEY    runs a program that writes
//	pop KEY   does the same, as a blocking command
//	slow      is refused by Start
//	panic IN  panics in Start or Finish
type lineSession struct {
	conn    *conn
	keys    *Keys
	line    string // of the run; empty until it has been taken
	ops     []node.Op
	answers []node.Answer
}

func (s *lineSession) Start(ctx context.Context, in []byte, r *Run) bool {
	line, _, complete := bytes.Cut(in, []byte("\n"))
	if r.Enough(0, 0) || !complete {
		return false
	}
	if string(line) == "slow" {
		r.began = r.began.Add(-time.Hour) // as if the connection's goroutine were scheduled very late
		return false
	}
	s.line = string(line)
	switch name, key, _ := strings.Cut(s.line, " "); {
	case s.line == "panic Start":
		panic("in Start")
	case name == "do", name == "pop":
		s.ops, s.answers = []node.Op{Program([]byte(key), nil, true)}, make([]node.Answer, 1)
		return s.conn.Defer(ctx, s.keys, s.ops, s.answers, name == "pop")
	}
	return true
}

func (s *lineSession) Finish(r *Run) (taken int, ok bool) {
	if s.line == "panic Finish" {
		panic("in Finish")
	}
	return s.reply("Finish", r), true
}

func (s *lineSession) Serve(ctx context.Context, in []byte, r *Run) (taken int) {
	if s.line == "" {
		line, _, complete := bytes.Cut(in, []byte("\n"))
		if r.Enough(0, 0) || !complete {
			return 0
		}
		s.line = string(line)
	}
	s.conn.Complete(ctx)
	return s.reply("Serve", r)
}

func (s *lineSession) reply(method string, r *Run) (taken int) {
	r.Out = fmt.Appendf(r.Out, "%s: %s", method, s.line)
	for _, a := range s.answers {
		if a.Err != nil {
			r.Out = fmt.Appendf(r.Out, " unknown=%t", FailureOf(a.Err) == Unknown)
		} else {
			r.Out = fmt.Appendf(r.Out, " %s", a.Result.Value)
		}
	}
	r.Out, taken = append(r.Out, '\n'), len(s.line)+1
	s.line, s.answers = "", nil
	return taken
}

func (*lineSession) Close() {}

// loopFixture is a Server of lineSessions.
type loopFixture struct {
	*Server
	t        *testing.T
	keys     *Keys
	ops      heldServer
	opened   chan *conn
	listener *loopListener
}

type loopListener struct {
	net.Listener
	tls *tls.Config // nil for plaintext
}

func (l *loopListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil || l.tls == nil {
		return c, err
	}
	return TLS(c, l.tls), nil
}

func startLoop(t *testing.T, timeout time.Duration, encrypted bool) *loopFixture {
	set, err := epoll.New()
	if err != nil {
		t.Skip("no event loops:", err)
	}
	must(t, set.Close())
	f := &loopFixture{t: t, ops: make(heldServer, 100), opened: make(chan *conn, 1), listener: new(loopListener)}
	f.keys = NewLocalKeys(nil, f.ops)
	f.Server = NewServer(Config{Timeout: timeout, Open: func(c net.Conn) Session {
		f.opened <- c.(*conn)
		return &lineSession{conn: c.(*conn), keys: f.keys}
	}})
	if encrypted {
		certified := httptest.NewTLSServer(nil)
		certified.Close()
		f.listener.tls = &tls.Config{Certificates: certified.TLS.Certificates}
	}
	f.listener.Listener, err = net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	go f.Serve(f.listener)
	t.Cleanup(func() {
		f.Stop(context.Background())
		for _, l := range f.loops.loops {
			if l != nil {
				t.Error("a loop has outlived its connections")
			}
		}
	})
	return f
}

// next returns the next operation that reaches the server.
func (f *loopFixture) next() heldOp {
	f.t.Helper()
	select {
	case op := <-f.ops:
		return op
	case <-time.After(patience):
		f.t.Fatal("no operation has arrived")
		return heldOp{}
	}
}

// checkEnded fails unless the sender has been told that op will not be sent again.
func (f *loopFixture) checkEnded(op heldOp) {
	f.t.Helper()
	probe := Program(op.Key, nil, true)
	f.keys.begin(&probe)
	defer f.keys.end(&probe)
	if _, number := op.Request.Sequence(); probe.Floor <= number {
		f.t.Errorf("program %d of %q still counts as unanswered", number, op.Key)
	}
}

// loopClient is a client whose connection is parked at first.
type loopClient struct {
	net.Conn
	t       *testing.T
	socket  *holdingConn
	replies *bufio.Reader
	server  *conn
}

// holdingConn can keep what is written to it.
type holdingConn struct {
	*net.TCPConn
	held *bytes.Buffer // nil: writes are sent
}

func (c *holdingConn) Write(b []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(b)
	}
	return c.TCPConn.Write(b)
}

func (f *loopFixture) dial() *loopClient {
	f.t.Helper()
	nc, err := net.Dial("tcp", f.listener.Addr().String())
	must(f.t, err)
	f.t.Cleanup(func() { _ = nc.Close() })
	must(f.t, nc.SetDeadline(time.Now().Add(patience)))
	c := &loopClient{t: f.t, socket: &holdingConn{TCPConn: nc.(*net.TCPConn)}, server: <-f.opened}
	c.Conn = c.socket
	if f.listener.tls != nil {
		c.Conn = tls.Client(c.socket, &tls.Config{InsecureSkipVerify: true})
	}
	c.replies = bufio.NewReader(c.Conn)
	c.park()
	return c
}

// park makes the connection idle. It needs a command for that, because a connection that has found a reply still being
// written waits for its next input on its goroutine.
func (c *loopClient) park() {
	c.t.Helper()
	c.server.replies.flush()
	c.send("slow\n")
	c.expect("Serve: slow")
	c.awaitIdle()
}

func (c *loopClient) awaitIdle() {
	c.t.Helper()
	eventually(c.t, "the connection is idle", func() bool { return c.server.parking.state.Load() == idle })
}

func (c *loopClient) send(text string) {
	c.t.Helper()
	_, err := io.WriteString(c, text)
	must(c.t, err)
}

// expect reads a reply that ends with want.
func (c *loopClient) expect(want string) {
	c.t.Helper()
	got, err := c.replies.ReadString('\n')
	if err != nil || !strings.HasSuffix(got, want+"\n") {
		c.t.Fatalf("got %.100q, %v; want %.100q", got, err, want)
	}
}

func (c *loopClient) expectEnd() {
	c.t.Helper()
	rest, err := io.ReadAll(c.replies)
	if err != nil || len(rest) > 0 {
		c.t.Fatalf("got %q, %v; want the end of the connection", rest, err)
	}
	_ = c.Close() // so that the server need not linger
}
