package door_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
)

// lines is a protocol for tests: a command is a line, and so is its reply.
type lines struct {
	commands map[string]func(ctx context.Context, r *door.Run)
}

func (l *lines) Serve(ctx context.Context, in []byte, r *door.Run) (taken int) {
	for !r.Close && r.Skip == 0 && r.Wait == nil && !r.Enough(0, 0) {
		line, _, ok := bytes.Cut(in[taken:], []byte("\n"))
		if !ok {
			break
		}
		taken += len(line) + 1
		var n int
		switch name, arg, _ := strings.Cut(string(line), " "); name {
		case "big":
			fmt.Sscan(arg, &n)
			r.Out = append(r.Out, make([]byte, n)...)
		case "skip":
			fmt.Sscan(arg, &r.Skip)
		case "need":
			fmt.Sscan(arg, &r.Need)
			if len(in)-taken < r.Need {
				r.Need += len(line) + 1
				return taken - len(line) - 1
			}
			taken += r.Need
			r.Need = 0
		case "wrong":
			r.Close = true
		default:
			if f := l.commands[name]; f != nil {
				f(ctx, r)
			}
		}
		r.Out = append(append(r.Out, line...), '\n')
	}
	return taken
}

func (l *lines) Close() {}

// serve starts a server at a free port, and stops it at the end of the test.
func serve(t *testing.T, cfg door.Config, l *lines) (s *door.Server, dial func() net.Conn) {
	t.Helper()
	if cfg.Open == nil {
		cfg.Open = func(net.Conn) door.Session { return l }
	}
	s = door.NewServer(cfg)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := s.Serve(listener); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		s.Stop(context.Background())
		serving.Wait()
	})
	return s, func() net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
}

func say(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

// hear reads up to the end.
func hear(t *testing.T, c net.Conn) string {
	t.Helper()
	got, err := io.ReadAll(c)
	if err != nil {
		t.Errorf("after %q: %v", got[:min(len(got), 100)], err)
	}
	return string(got)
}

// Commands are answered in their order, however they are cut, also when the client has said all it has to say.
func TestServe(t *testing.T) {
	_, dial := serve(t, door.Config{}, &lines{})
	c := dial()
	for _, part := range []string{"a", "\nb\nc", "c\n", "need 100000\n", strings.Repeat("x", 100_000), "d\nskip 5000000\n", strings.Repeat("y", 5_000_000), "e\nnever ends"} {
		say(t, c, part)
	}
	if err := c.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, want := hear(t, c), "a\nb\ncc\nneed 100000\nd\nskip 5000000\ne\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A client may send all of a long pipeline before it reads: the server reads on while replies wait.
func TestWholePipelineFirst(t *testing.T) {
	_, dial := serve(t, door.Config{}, &lines{})
	c := dial()
	const commands = 25_000
	say(t, c, strings.Repeat("big 1000\n", commands))
	in := bufio.NewReader(c)
	for i := range commands {
		if line, err := in.ReadString('\n'); err != nil || len(line) != 1009 {
			t.Fatalf("reply %d has %d bytes, %v", i, len(line), err)
		}
	}
}

// The last words of a connection arrive, though the client has sent much that nobody reads.
func TestErrorArrives(t *testing.T) {
	_, dial := serve(t, door.Config{}, &lines{})
	c := dial()
	say(t, c, "a\nwrong\n"+strings.Repeat("b\n", 50_000))
	if got := hear(t, c); got != "a\nwrong\n" {
		t.Errorf("got %q", got)
	}
}

// One connection too many is told so.
func TestFull(t *testing.T) {
	_, dial := serve(t, door.Config{MaxConns: 1, Full: "full\n"}, &lines{})
	first := dial()
	say(t, first, "a\n")
	if _, err := io.ReadFull(first, make([]byte, 2)); err != nil {
		t.Fatal(err)
	}
	if got := hear(t, dial()); got != "full\n" {
		t.Errorf("got %q", got)
	}
	say(t, first, "b\n")
}

// A server that stops answers what it has read, and nobody comes in any more.
func TestStop(t *testing.T) {
	begun, goOn := make(chan bool), make(chan bool)
	s, dial := serve(t, door.Config{}, &lines{map[string]func(context.Context, *door.Run){"wait": func(context.Context, *door.Run) {
		begun <- true
		<-goOn
	}}})
	busy, idle := dial(), dial()
	say(t, busy, "wait\nb\n")
	<-begun
	stopped := make(chan bool)
	go func() {
		s.Stop(context.Background())
		close(stopped)
	}()
	if got := hear(t, idle); got != "" {
		t.Errorf("the idle client got %q", got)
	}
	if c, err := net.Dial("tcp", busy.RemoteAddr().String()); err == nil {
		c.Close()
		t.Error("a client came in")
	}
	close(goOn)
	if got := hear(t, busy); got != "wait\nb\n" {
		t.Errorf("got %q", got)
	}
	busy.Close()
	<-stopped
}

// A command that panics ends its connection, not the process.
func TestPanic(t *testing.T) {
	_, dial := serve(t, door.Config{}, &lines{map[string]func(context.Context, *door.Run){"panic": func(context.Context, *door.Run) { panic("a bug") }}})
	other, c := dial(), dial()
	say(t, c, "panic\n")
	_, _ = io.ReadAll(c)
	say(t, other, "a\n")
	if _, err := io.ReadFull(other, make([]byte, 2)); err != nil {
		t.Error(err)
	}
}

// pipes serves connections in memory, in virtual time.
func pipes(t *testing.T, cfg door.Config, l *lines, f func(dial func() net.Conn)) {
	t.Helper()
	raced.Bubble(t, func(t *testing.T) {
		cfg.Open = func(net.Conn) door.Session { return l }
		s, in := door.NewServer(cfg), &pipeListener{conns: make(chan net.Conn), closed: make(chan bool)}
		go s.Serve(in)
		f(func() net.Conn {
			client, server := net.Pipe()
			in.conns <- server
			return client
		})
		s.Stop(t.Context())
	})
}

type pipeListener struct {
	conns  chan net.Conn
	closed chan bool
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

// A client that sends and never reads is cut, after half a minute, and holds no more than its share until then.
func TestNeverReads(t *testing.T) {
	answered := 0
	l := &lines{map[string]func(context.Context, *door.Run){"get": func(_ context.Context, r *door.Run) {
		answered++
		r.Out = append(r.Out, make([]byte, 1<<20)...)
	}}}
	pipes(t, door.Config{Memory: door.NewMemory(16 << 20)}, l, func(dial func() net.Conn) {
		c, began := dial(), time.Now()
		for {
			if _, err := io.WriteString(c, "get\n"); err != nil {
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		if took := time.Since(began); took < 30*time.Second || took > 31*time.Second {
			t.Errorf("cut after %v", took)
		}
		if answered < 5 || answered > 10 {
			t.Errorf("%d replies of 1 MiB, with 16 MiB for all", answered)
		}
	})
}

// Who reads slowly is not cut, however long it takes.
func TestReadsSlowly(t *testing.T) {
	pipes(t, door.Config{}, &lines{}, func(dial func() net.Conn) {
		c := dial()
		defer c.Close()
		go io.WriteString(c, "big 4000000\n")
		for left := 4_000_012; left > 0; time.Sleep(20 * time.Second) {
			n, err := io.ReadFull(c, make([]byte, min(left, 256<<10)))
			if err != nil {
				t.Fatalf("%d bytes left: %v", left, err)
			}
			left -= n
		}
	})
}

// A command that exceeds the size limit, or the memory for commands, gets an error that names the limit.
func TestCommandTooLarge(t *testing.T) {
	for _, c := range []struct{ memory, limit int }{{1 << 30, 64 << 20}, {8 << 20, 8 << 20}} {
		pipes(t, door.Config{Memory: door.NewMemory(int64(c.memory)), ErrorPrefix: "error: "}, &lines{}, func(dial func() net.Conn) {
			client, part := dial(), strings.Repeat("x", 1<<20)
			say(t, client, "need 100000000\n")
			for range c.limit>>20 + 1 {
				say(t, client, part)
			}
			if got, want := hear(t, client), fmt.Sprintf("error: the command is larger than this server's limit of %d bytes", c.limit); !strings.HasPrefix(got, want) {
				t.Errorf("got %q, want %s", got, want)
			}
		})
	}
}

// A command pipelined behind a slow one has its own deadline, unless the slow one timed out. Nothing starts after that.
func TestDeadline(t *testing.T) {
	var left []time.Duration
	l := &lines{map[string]func(context.Context, *door.Run){
		"flush": func(_ context.Context, r *door.Run) {
			time.Sleep(time.Minute)
			r.OwnTimeout = true
		},
		"slow":    func(context.Context, *door.Run) { time.Sleep(900 * time.Millisecond) },
		"timeout": func(ctx context.Context, _ *door.Run) { <-ctx.Done() },
		"set": func(ctx context.Context, _ *door.Run) {
			deadline, _ := ctx.Deadline()
			left = append(left, time.Until(deadline))
		},
	}}
	pipes(t, door.Config{Timeout: time.Second}, l, func(dial func() net.Conn) {
		c := dial()
		defer c.Close()
		const pipeline = "flush\nset\nslow\nset\ntimeout\nset\nset\n"
		say(t, c, pipeline)
		if _, err := io.ReadFull(c, make([]byte, len(pipeline))); err != nil {
			t.Error(err)
		}
	})
	if want := []time.Duration{time.Second, time.Second, 0, 0}; !slices.Equal(left, want) {
		t.Errorf("the commands had %v left, want %v", left, want)
	}
}

// An idle connection costs little more than its goroutine.
func TestIdleConnections(t *testing.T) {
	_, dial := serve(t, door.Config{}, &lines{})
	used := func() uint64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapInuse + m.StackInuse
	}
	const clients = 500
	before := used()
	for range clients {
		c := dial()
		say(t, c, "a\n")
		if _, err := io.ReadFull(c, make([]byte, 2)); err != nil {
			t.Fatal(err)
		}
	}
	if each := (int64(used()) - int64(before)) / clients; each > 12<<10 {
		t.Errorf("%d bytes for each idle connection", each)
	} else {
		t.Logf("%d bytes for each idle connection", each)
	}
}

var errAccept = errors.New("too many open files")

// tired is a listener that cannot take a connection now and then.
type tired struct {
	net.Listener
	failures int
}

func (l *tired) Accept() (net.Conn, error) {
	if l.failures > 0 {
		l.failures--
		return nil, errAccept
	}
	return l.Listener.Accept()
}

// That a connection cannot be taken does not end the server.
func TestAcceptFails(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := door.NewServer(door.Config{Open: func(net.Conn) door.Session { return &lines{} }})
	go s.Serve(&tired{listener, 3})
	defer s.Stop(t.Context())
	c, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	say(t, c, "a\n")
	if _, err := io.ReadFull(c, make([]byte, 2)); err != nil {
		t.Error(err)
	}
}

// Many clients whose commands, and replies, take more memory together than there is are all served.
func TestManyLargeCommands(t *testing.T) {
	const clients, rounds, size = 50, 5, 1 << 20
	pipes(t, door.Config{Memory: door.NewMemory(4 << 20)}, &lines{}, func(dial func() net.Conn) {
		var all sync.WaitGroup
		for range clients {
			c := dial()
			go func() {
				command := append(fmt.Appendf(nil, "need %d\n", size), make([]byte, size)...)
				for range rounds {
					_, _ = c.Write(append(command, "big 1000000\n"...)) // if it is cut, the reader knows
				}
			}()
			all.Go(func() {
				defer c.Close()
				want := int64(rounds * (len(fmt.Sprintf("need %d\nbig 1000000\n", size)) + 1_000_000))
				if n, err := io.CopyN(io.Discard, c, want); err != nil {
					t.Errorf("got %d bytes of %d: %v", n, want, err)
				}
			})
		}
		all.Wait()
	})
}
