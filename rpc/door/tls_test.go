package door_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

// A client sends ever more commands before it reads, so that each reply in turn is the one that fills the socket.
func TestTLSRepliesThatFillTheSocket(t *testing.T) {
	t.Parallel() // most of the time is waiting
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	served := make(chan struct{}, 1)
	l := &lines{commands: map[string]func(context.Context, *door.Run){"echo": func(context.Context, *door.Run) { served <- struct{}{} }}}
	s := door.NewServer(door.Config{Open: func(net.Conn) door.Session { return l }})
	defer s.Stop(context.Background())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for count := 1; count <= 24; count++ {
		near, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = far.(*net.TCPConn).SetWriteBuffer(4 << 10)
		_ = near.SetDeadline(time.Now().Add(time.Minute))
		s.ServeConn(door.TLS(far, &tls.Config{Certificates: certified.TLS.Certificates}))
		c, sent := tls.Client(near, &tls.Config{InsecureSkipVerify: true}), ""
		for i := range count {
			line := fmt.Sprintln("echo", i, strings.Repeat("x", 15<<10))
			say(t, c, line)
			<-served
			sent += line
		}
		got := make([]byte, len(sent))
		if _, err := io.ReadFull(c, got); err != nil || string(got) != sent {
			t.Fatalf("%d commands: the replies differ, %v", count, err)
		}
		c.Close()
	}
}
