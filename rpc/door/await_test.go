package door_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/chordkv/chord/rpc/door"
)

// waits is a protocol with a command that waits until goOn, or until it is ended, which it tells.
func waits() (l *lines, goOn, ended chan bool) {
	goOn, ended = make(chan bool), make(chan bool, 1)
	return &lines{map[string]func(context.Context, *door.Run){"wait": func(_ context.Context, r *door.Run) {
		r.Wait = func(ctx context.Context) []byte {
			select {
			case <-goOn:
				return []byte("gone on\n")
			case <-ctx.Done():
				ended <- true
				return nil
			}
		}
	}}}, goOn, ended
}

// What came before a command that waits is answered at once, and what comes behind when it has ended.
func TestWait(t *testing.T) {
	l, goOn, _ := waits()
	_, dial := serve(t, door.Config{}, l)
	c := dial()
	in := bufio.NewReader(c)
	expect := func(want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(in, got); err != nil || string(got) != want {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	say(t, c, "a\nwait\nb\nwait\nc")
	expect("a\nwait\n")
	more := strings.Repeat("x", 50_000) // more than is read meanwhile
	say(t, c, more+"\n")
	goOn <- true
	expect("gone on\nb\nwait\n")
	goOn <- true
	expect("gone on\nc" + more + "\n")
}

// Who waits for a client that has gone, or in a process that stops, is told. What came behind is not carried out.
func TestWaitEnds(t *testing.T) {
	t.Parallel() // most of the time is waiting
	for name, end := range map[string]func(s *door.Server, c net.Conn){
		"gone":    func(_ *door.Server, c net.Conn) { c.Close() },
		"stopped": func(s *door.Server, _ net.Conn) { go s.Stop(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			l, _, ended := waits()
			l.commands["never"] = func(context.Context, *door.Run) { t.Error("the next command was carried out") }
			s, dial := serve(t, door.Config{}, l)
			c := dial()
			say(t, c, "wait\nnever\n")
			if _, err := io.ReadFull(c, make([]byte, len("wait\n"))); err != nil {
				t.Fatal(err)
			}
			end(s, c)
			<-ended
			if rest, _ := io.ReadAll(c); len(rest) > 0 {
				t.Errorf("got %q", rest)
			}
		})
	}
}

// Disconnect answers the command that is running, cancels the one that blocks, and runs nothing that follows them.
func TestDisconnect(t *testing.T) {
	l, _, canceled := waits()
	running, finish := make(chan bool), make(chan bool)
	l.commands["slow"] = func(_ context.Context, r *door.Run) {
		running <- true
		<-finish
		r.Skip = 1 // ends the run, so the next command is still buffered
	}
	l.commands["late"] = func(context.Context, *door.Run) { t.Error("a buffered command has run") }
	s, dial := serve(t, door.Config{}, l)
	idle, blocked, busy := dial(), dial(), dial()
	expect := func(c net.Conn, want string) {
		t.Helper()
		got := make([]byte, len(want))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
	}
	say(t, idle, "a\n")
	expect(idle, "a\n")
	say(t, blocked, "wait\nlate\n")
	expect(blocked, "wait\n")
	say(t, busy, "slow\n.late\n")
	<-running

	s.Disconnect()
	<-canceled
	close(finish)
	expect(busy, "slow\n")
	for _, c := range []net.Conn{idle, blocked, busy} {
		if rest, err := io.ReadAll(c); len(rest) > 0 || err != nil {
			t.Errorf("got %q, %v, want the end of the connection", rest, err)
		}
	}
	next := dial()
	say(t, next, "b\n")
	expect(next, "b\n")
}
