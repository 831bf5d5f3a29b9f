package door_test

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/tunnel"
)

// A command that completes in spite of the end of the input is followed by the remaining commands.
func TestHalfCloseWithTLS(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	s := door.NewServer(door.Config{Open: func(c net.Conn) door.Session {
		return &lines{map[string]func(context.Context, *door.Run){"wait": func(_ context.Context, r *door.Run) {
			r.Wait = func(ctx context.Context) []byte {
				c.(interface{ WatchClient() }).WatchClient()
				<-ctx.Done()
				return []byte("done\n")
			}
		}}}
	}})
	defer s.Stop(context.Background())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for _, alert := range []bool{true, false} {
		near, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		s.ServeConn(door.TLS(far, &tls.Config{Certificates: certified.TLS.Certificates}))
		c := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
		say(t, c, "wait\nlast\n")
		if alert {
			err = c.CloseWrite()
		} else {
			err = near.(*net.TCPConn).CloseWrite()
		}
		if got := hear(t, c); err != nil || got != "wait\ndone\nlast\n" {
			t.Errorf("with close_notify: %t: got %q, %v", alert, got, err)
		}
		c.Close()
	}
}

// oneRequest is the stream of a client that sends one message, and then ends with an error.
type oneRequest struct {
	request, replies string
	end              error
}

func (s *oneRequest) Recv() (*chordv1.RedisData, error) {
	if s.request == "" {
		return nil, s.end
	}
	m := &chordv1.RedisData{Data: []byte(s.request)}
	s.request = ""
	return m, nil
}

func (s *oneRequest) Send(m *chordv1.RedisData) error {
	s.replies += string(m.Data)
	return nil
}

// Unlike TCP, a tunnel shows whether its client has left or has only closed its sending side.
func TestHalfCloseOfTunnel(t *testing.T) {
	for _, end := range []error{io.EOF, context.Canceled} {
		raced.Bubble(t, func(t *testing.T) {
			l, goOn, canceled := waits()
			s := door.NewServer(door.Config{Open: func(net.Conn) door.Session { return l }})
			defer s.Stop(context.Background())
			conn, carrier := tunnel.New("client")
			carrier.HalfClose = conn.EndInput
			s.ServeConn(conn)
			time.AfterFunc(100*time.Millisecond, func() { close(goOn) })
			stream := &oneRequest{request: "wait\nlast\n", end: end}
			carrier.Run(tunnel.Redis(stream))
			time.Sleep(time.Second)
			if left := end != io.EOF; left != (len(canceled) > 0) || !left && stream.replies != "wait\ngone on\nlast\n" {
				t.Errorf("after %v: got %q, and %d commands were canceled", end, stream.replies, len(canceled))
			}
		})
	}
}
