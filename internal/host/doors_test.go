package host

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// startDoors starts a ring of processes with doors.
func startDoors(t *testing.T, n int) Ring {
	t.Helper()
	cfgs := make([]Config, n)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].Listen = freeport.Take(t)
		_, port, _ := strings.Cut(cfgs[i].Listen, ":")
		cfgs[i].Advertise, cfgs[i].Resp, cfgs[i].Memcached = "localhost:"+port, "127.0.0.1:0", "127.0.0.1:0"
	}
	return runRing(t, cfgs, Options{})
}

// visit connects to a door.
func visit(t *testing.T, d *Door) net.Conn {
	t.Helper()
	c, err := network.Dial(t.Context(), "tcp", d.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// What a client of Redis writes at one process, a client of memcached reads at another.
//
// It runs in real time, to cover the event loop and the resolver of the operating system.
func TestDoors(t *testing.T) {
	t.Parallel()
	r := startDoors(t, 2)
	for _, talk := range []struct {
		door       *Door
		say, reply string
	}{
		{r[0].Doors()[0], "SET greeting hello\r\n", "+OK\r\n"},
		{r[1].Doors()[1], "get greeting\r\n", "VALUE greeting 0 5\r\nhello\r\nEND\r\n"},
	} {
		c := visit(t, talk.door)
		if _, err := io.WriteString(c, talk.say); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(talk.reply))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != talk.reply {
			t.Errorf("%s at %s: got %q, %v", talk.say, talk.door.Setting, got, err)
		}
	}
}

// A process that leaves the ring answers what it has read before it gives anything up: what its clients were told is
// what the others have.
//
// It runs in real time, because it checks how the event loop stops under a client that never pauses.
func TestDoorsCloseFirst(t *testing.T) {
	t.Parallel()
	r := startDoors(t, 3)
	c := visit(t, r[0].Doors()[0])
	replies, last := bufio.NewScanner(c), ""
	for n := 1; ; n++ {
		if _, err := io.WriteString(c, "INCR n\r\n"); err != nil || !replies.Scan() {
			break
		}
		if last = replies.Text(); last != fmt.Sprintf(":%d", n) {
			t.Fatalf("reply %d is %q", n, last)
		}
		if n == 100 {
			go r[0].leaveForOperator(context.Background())
		}
	}
	got, err := r[1].core.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte("n")})
	if err != nil || ":"+string(got.Value) != last {
		t.Errorf("the others have %q (%v), the client was told %s", got.Value, err, last)
	}
}

// endless is a session with a command that ends only with the client of the doors.
type endless struct {
	*process
	began chan struct{}
}

func (e endless) Serve(_ context.Context, in []byte, _ *door.Run) int {
	close(e.began)
	_ = e.doors.client.Watch(context.Background(), []byte("key"), node.Version{}, func(node.Result) error { return nil })
	return len(in)
}

func (endless) Close() {}

// A command that goes through all keys, for which it has its own time, does not keep a process from stopping.
func TestDoorsCloseInTime(t *testing.T) { memnet.Bubble(t, testDoorsCloseInTime) }

func testDoorsCloseInTime(t *testing.T) {
	p := startDoors(t, 1)[0]
	l, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	began := make(chan struct{})
	d := &Door{Addr: l.Addr().String(), server: door.NewServer(door.Config{Open: func(net.Conn) door.Session { return endless{p, began} }})}
	open := &doors{all: []*Door{d}, client: p.doors.client} // the server's background tasks read its own list
	go d.server.Serve(l)
	if _, err := io.WriteString(visit(t, d), "go"); err != nil {
		t.Fatal(err)
	}
	<-began
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	open.stop(ctx)
}

// A door whose address is in use keeps a process from starting, unless that can do without.
func TestDoorTaken(t *testing.T) { memnet.Bubble(t, testDoorTaken) }

func testDoorTaken(t *testing.T) {
	other, err := network.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	cfg := inMemory()
	cfg.Resp = other.Addr().String()
	_, err = startProcess(t.Context(), cfg, Options{}, false)
	var taken *ListenError
	if !errors.As(err, &taken) || taken.Setting != "resp" {
		t.Errorf("got %v", err)
	}
	r, err := StartRing(t.Context(), []Config{cfg}, Options{SpareDoors: true})
	if err != nil {
		t.Fatal(err)
	}
	if d := r[0].Doors(); len(d) != 1 || d[0].Skipped == nil {
		t.Errorf("got %+v", d)
	}
	if err := r[0].release(); err != nil {
		t.Error(err)
	}
}
