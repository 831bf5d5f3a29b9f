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
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// These tests need the kernel's TCP, and therefore real time. Most of them make the last heartbeat look old instead of
// waiting, and use a timeout that no slow machine exceeds.

// dated is a protocol whose commands are lines. The first letter says whether a line is a write (w), a write without a
// reply (s), a read (r), a write that disconnects if it fails (d), or a blocking command (b). The reply says how much of
// the timeout was left: all (+), a part (~), or none (-).
type dated struct {
	timeout time.Duration
	silent  atomic.Int64 // how many writes without a reply have had a whole timeout
	unblock chan struct{}
}

func (d *dated) Serve(ctx context.Context, in []byte, r *Run) (taken int) {
	for r.Wait == nil {
		line, _, complete := bytes.Cut(in[taken:], []byte("\n"))
		if !complete {
			break
		}
		admit := r.admission.AdmitWrite
		if line[0] == 'r' {
			admit = r.admission.Admit
		}
		verdict := admit(0, line[0] != 's')
		if verdict == load.Postpone {
			break
		}
		taken += len(line) + 1
		deadline, _ := ctx.Deadline()
		left := byte('+')
		if verdict == load.Refuse || Expired(ctx) {
			left = '-'
		} else if time.Until(deadline) < d.timeout*3/4 {
			left = '~'
		}
		switch {
		case line[0] == 's' && left == '+':
			d.silent.Add(1)
		case line[0] == 'b':
			r.Wait = func(context.Context) []byte { <-d.unblock; return []byte{left} }
		case line[0] == 'd' && left == '-':
			r.Close = !r.admission.Part()
			return taken
		case line[0] != 's':
			r.Out = append(r.Out, left)
		}
	}
	return taken
}

func (*dated) Close() {}

// loopedDated lets an event loop serve the protocol.
type loopedDated struct {
	*dated
	taken int
}

func (l *loopedDated) Start(ctx context.Context, in []byte, r *Run) bool {
	if bytes.ContainsAny(in, "bd") {
		return false
	}
	l.taken = l.Serve(ctx, in, r)
	return true
}

func (l *loopedDated) Finish(*Run) (int, bool) { return l.taken, true }

// pausable is a server with one client.
type pausable struct {
	*dated
	t        *testing.T
	server   *Server
	listener net.Listener
	socket   *countedSocket
	client   net.Conn // socket, or TLS on it
	replies  *bufio.Reader
}

type countedSocket struct {
	*net.TCPConn
	written int64
}

func (c *countedSocket) Write(b []byte) (int, error) {
	n, err := c.TCPConn.Write(b)
	c.written += int64(n)
	return n, err
}

type tlsListener struct{ net.Listener }

var testCertificate = sync.OnceValue(func() *tls.Config {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	return &tls.Config{Certificates: certified.TLS.Certificates}
})

func (l tlsListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return TLS(c, testCertificate()), nil
}

// dialPausable returns a client that is still in the accept queue.
func dialPausable(t *testing.T, timeout time.Duration, looped, encrypted bool) *pausable {
	p := &pausable{t: t, dated: &dated{timeout: timeout, unblock: make(chan struct{})}}
	p.server = NewServer(Config{Timeout: timeout, Open: func(net.Conn) Session {
		if looped {
			return &loopedDated{dated: p.dated}
		}
		return p.dated
	}})
	var err error
	if p.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", p.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = c.Close() // the test may have closed it
		p.server.Stop(context.Background())
	})
	_ = c.SetDeadline(time.Now().Add(time.Minute)) // it is open
	p.socket = &countedSocket{TCPConn: c.(*net.TCPConn)}
	p.client = p.socket
	if encrypted {
		p.listener, p.client = tlsListener{p.listener}, tls.Client(p.socket, &tls.Config{InsecureSkipVerify: true})
	}
	p.replies = bufio.NewReader(p.client)
	return p
}

// onEveryPath runs a test on goroutines and in an event loop, with and without TLS.
func onEveryPath(t *testing.T, timeout time.Duration, test func(p *pausable)) {
	var paths sync.WaitGroup // t.Parallel would let only one of them sleep for each processor
	for i := range 4 {
		looped, encrypted := i&1 != 0, i&2 != 0
		paths.Go(func() {
			t.Run(fmt.Sprintf("loop=%t,tls=%t", looped, encrypted), func(t *testing.T) {
				p := dialPausable(t, timeout, looped, encrypted)
				go p.server.Serve(p.listener)
				p.send("r\n")
				p.read(1)
				test(p)
			})
		})
	}
	paths.Wait()
}

func (p *pausable) send(parts ...string) {
	p.t.Helper()
	for _, part := range parts {
		if _, err := io.WriteString(p.client, part); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *pausable) read(n int) string {
	p.t.Helper()
	got := make([]byte, n)
	if _, err := io.ReadFull(p.replies, got); err != nil {
		p.t.Fatalf("got %.50q: %v", got, err)
	}
	return string(got)
}

func (p *pausable) want(replies string) {
	p.t.Helper()
	if got := p.read(len(replies)); got != replies {
		p.t.Errorf("got %.50q with %d refusals, want %.50q", got, strings.Count(got, "-"), replies)
	}
}

func (p *pausable) await(what string, holds func() bool) {
	p.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			p.t.Fatal("still waiting for " + what)
		}
	}
}

// pause holds the server as if it had been paused for so long, until during has returned and its input has arrived.
func (p *pausable) pause(length time.Duration, during func()) {
	p.t.Helper()
	pauses := &p.server.pauses
	pauses.mu.Lock()
	defer pauses.mu.Unlock()
	pauses.beaten.Add(-int64(length))
	during()
	for c := range pauses.conns {
		p.await("the input", func() bool {
			in, _ := rawio.InputOf(c.descriptor())
			return in.Bytes >= p.socket.written
		})
	}
}

// Specification, rule 4: "No write begins later than 1 s after its timeout has expired."
func TestBacklogOfPause(t *testing.T) {
	const timeout, short, long = time.Hour, 30 * time.Minute, 2 * time.Hour
	wide := "w" + strings.Repeat(" ", 98) + "\n"
	for name, test := range map[string]struct {
		pause         time.Duration
		during, after []string
		want          string
		silent        int64
	}{
		"the client keeps sending":          {pause: long, during: []string{"w\n", "w\n", "r\n"}, want: "--+"},
		"a recent command":                  {pause: long, during: []string{"w\n"}, want: "+"},
		"a recent write behind a read":      {pause: long, during: []string{"r\n", "w\n"}, want: "++"},
		"a recent write does not overtake":  {pause: long, during: []string{"w\nw\n"}, want: "--"},
		"more than one buffer":              {pause: long, during: []string{strings.Repeat(wide, 400) + "r\n"}, want: strings.Repeat("-", 400) + "+"},
		"a slow upload":                     {pause: long, during: []string{"w", " "}, after: []string{" \n"}, want: "+"},
		"an idle connection":                {pause: long, want: ""},
		"writes without a reply":            {pause: long, during: []string{"s\nw\ns\ns\nw\nr\n"}, want: "--+", silent: 3},
		"a short pause":                     {pause: short, during: []string{"w\nw\ns\n"}, want: "~~", silent: 1},
		"a short pause and a silent prefix": {pause: short, during: []string{"s\nw\ns\n"}, want: "~", silent: 2},
	} {
		t.Run(name, func(t *testing.T) {
			onEveryPath(t, timeout, func(p *pausable) {
				p.pause(test.pause, func() { p.send(test.during...) })
				p.server.pauses.notice(time.Now())
				p.send(test.after...)
				p.want(test.want)
				p.send("w\nw\nw\n") // they have not waited
				p.want("+++")
				if got := p.silent.Load(); got != test.silent {
					p.t.Errorf("%d writes without a reply had their timeout, want %d", got, test.silent)
				}
			})
		})
	}
}

// The first backlog is dated by the kernel, so only real time can make it old.
func TestServedBacklogDoesNotDateTheNext(t *testing.T) {
	testtier.FullOnly(t)
	const timeout = 5 * time.Second
	onEveryPath(t, timeout, func(p *pausable) {
		p.pause(time.Hour, func() { p.send("w\n") })
		p.server.pauses.notice(time.Now())
		p.read(1)
		time.Sleep(timeout + maxSilence)
		p.pause(2*maxSilence, func() { p.send("w\n", "w\n") })
		p.server.pauses.notice(time.Now())
		if got := p.read(2); strings.Contains(got, "-") {
			p.t.Errorf("got %q", got)
		}
	})
}

// The last command is dated by the kernel, so only real time can make it old.
func TestLastCommandOfBacklog(t *testing.T) {
	t.Parallel()
	const timeout, pause = 10 * time.Millisecond, maxSilence + 100*time.Millisecond
	var queued sync.WaitGroup
	defer queued.Wait()
	for _, parts := range [][]string{{"w\n"}, {"w\n", "r\n"}} {
		queued.Go(func() {
			t.Run("in the accept queue", func(t *testing.T) {
				p := dialPausable(t, timeout, true, false)
				p.send(parts[0])
				time.Sleep(pause)
				p.send(parts[1:]...)
				go p.server.Serve(p.listener)
				p.want("-")
			})
		})
	}
	onEveryPath(t, timeout, func(p *pausable) {
		p.pause(time.Hour, func() {
			p.send("w\n")
			time.Sleep(pause)
		})
		p.want("-")
	})
}

// A pipeline that makes progress gets new timeouts, even if it has waited for a short pause.
func TestAcknowledgedReplyEndsBacklog(t *testing.T) {
	onEveryPath(t, time.Hour, func(p *pausable) {
		p.pause(30*time.Minute, func() { p.send("w\nb\nw\nr\n") })
		p.want("~")
		p.send("r\n") // which carries the acknowledgment
		p.pause(0, func() {})
		close(p.unblock)
		p.want("~+++")
	})
}

// The commands behind a blocking command wait for that, and not for a pause that has ended long before.
func TestBlockingCommandOutlastsPause(t *testing.T) {
	t.Parallel()
	onEveryPath(t, time.Hour, func(p *pausable) {
		p.send("r\nb\nw\nw\n")
		p.want("+")
		p.pause(2*time.Hour, func() {})
		p.server.pauses.notice(time.Now())
		time.Sleep(maxSilence + time.Millisecond)
		close(p.unblock)
		p.want("+++")
	})
}

func TestHalfClosedBacklogIsAnswered(t *testing.T) {
	onEveryPath(t, time.Hour, func(p *pausable) {
		p.pause(2*time.Hour, func() {
			p.send("w\ns\nr\n")
			closeWrite(p.client)
		})
		if got, err := io.ReadAll(p.replies); string(got) != "-+" || p.silent.Load() != 1 {
			p.t.Errorf("got %q, %v, and %d writes without a reply", got, err, p.silent.Load())
		}
	})
}

// The stand-alone port disconnects instead of replying with an error. That must not drop a write without a reply.
func TestDisconnectKeepsSilentBacklog(t *testing.T) {
	onEveryPath(t, time.Hour, func(p *pausable) {
		p.pause(2*time.Hour, func() { p.send("d\nr\ns\ns\n") })
		if got, err := io.ReadAll(p.replies); len(got) > 0 || err != nil {
			p.t.Errorf("got %q, %v", got, err)
		}
		p.await("the writes without a reply", func() bool { return p.silent.Load() == 2 })
	})
}
