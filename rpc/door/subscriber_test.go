package door

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// countedWrites counts the system calls that write without waiting.
type countedWrites struct {
	syscall.RawConn
	n atomic.Int32
}

func (c *countedWrites) Write(f func(uintptr) bool) error {
	c.n.Add(1)
	return c.RawConn.Write(f)
}

// Messages that arrive while the flusher is busy share their writes, and a reply does not overtake them. The test needs
// a real socket, because other connections are not written directly.
func TestMessagesShareWrites(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(Config{})
	c := newConn(s, accepted)
	writes := &countedWrites{RawConn: c.raw}
	c.raw, s.flusher.running = writes, true
	var want strings.Builder
	for i := range 1000 {
		c.Deliver(NewNotice(fmt.Appendln(nil, i)))
		c.Flush()
		fmt.Fprintln(&want, i)
		if i == 500 {
			c.replies.send(&buffer{bytes: []byte("reply")})
			want.WriteString("reply")
		}
	}
	s.flusher.run()
	c.Close()
	if got, err := io.ReadAll(client); err != nil || string(got) != want.String() {
		t.Errorf("got %q, %v", got, err)
	}
	if got := writes.n.Load(); got != 5 {
		t.Errorf("got %d writes, want 5", got)
	}
}

// muteSession ignores its client.
type muteSession struct{}

func (muteSession) Serve(_ context.Context, in []byte, _ *Run) int { return len(in) }
func (muteSession) Close()                                         {}

// A subscriber may stop reading for any time, unless its backlog is too large or memory is short.
func TestPausedSubscribers(t *testing.T) {
	const mib, message = 1 << 20, 128
	for name, test := range map[string]struct {
		memory   int64
		backlogs []int
		kept     []bool
	}{
		"at the limit":    {0, []int{maxUnread, maxUnread + message}, []bool{true, false}},
		"short of memory": {5 * mib, []int{mib, mib, mib / 2, mib / 4}, []bool{false, true, true, true}},
	} {
		t.Run(name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				s, subscribe := subscribers(NewMemory(test.memory))
				var clients []net.Conn
				text := make([]byte, message)
				for _, size := range test.backlogs {
					client, c := subscribe()
					for range size / message {
						c.Deliver(NewNotice(text))
					}
					c.Flush()
					clients = append(clients, client)
					time.Sleep(time.Second)
				}
				time.Sleep(time.Hour)
				for i, client := range clients {
					if _, err := io.CopyN(io.Discard, client, int64(test.backlogs[i])); (err == nil) != test.kept[i] {
						t.Errorf("subscriber %d: %v", i, err)
					}
				}

				_, paused := subscribe()
				paused.Deliver(NewNotice(text))
				paused.Flush()
				time.Sleep(time.Minute)
				began := time.Now()
				s.Stop(t.Context())
				if took := time.Since(began); took > lingerTimeout {
					t.Errorf("a paused subscriber delayed the shutdown by %v", took)
				}
				if held := s.cfg.Memory.unread.Load(); held != 0 {
					t.Errorf("%d bytes are still held", held)
				}
			})
		})
	}
}

// heldWrites is a connection whose writes succeed, but only once release is closed.
type heldWrites struct {
	net.Conn
	release chan struct{}
}

func (c heldWrites) Write(b []byte) (int, error) {
	<-c.release
	return len(b), nil
}

// Disconnecting a subscriber frees its backlog without waiting for its writer, and that writer's success changes nothing.
func TestAbortDuringWrite(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const size = 1 << 20
		memory := NewMemory(0)
		_, server := net.Pipe()
		held := heldWrites{server, make(chan struct{})}
		c := newConn(NewServer(Config{Memory: memory}), held)
		for range 10 {
			c.Tell(NewNotice(make([]byte, size)))
		}
		time.Sleep(time.Millisecond)
		c.Abort()
		if got := memory.unread.Load(); got > 2*size {
			t.Errorf("%d bytes are still held, want only the message that is being written", got)
		}
		close(held.release)
		c.replies.flush()
		if !c.replies.failed() {
			t.Error("the connection counts as writable again")
		}
		if got := memory.unread.Load(); got != 0 {
			t.Errorf("%d bytes are still held", got)
		}
	})
}

// subscribers returns a server, and a function that returns both ends of a new connection to it.
func subscribers(m *Memory) (*Server, func() (net.Conn, *conn)) {
	opened := make(chan *conn)
	s := NewServer(Config{Memory: m, Open: func(c net.Conn) Session {
		opened <- c.(*conn)
		return muteSession{}
	}})
	return s, func() (net.Conn, *conn) {
		client, server := net.Pipe()
		s.ServeConn(server)
		return client, <-opened
	}
}
