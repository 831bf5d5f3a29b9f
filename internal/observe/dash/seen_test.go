package dash

import (
	"context"
	"errors"
	"net"
	"testing"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/observe/doctor"
)

// TestKnock: a hung server is recognized by its silence, whatever error the RPC returned. For example, an RPC on a new
// connection to such a server fails with an error other than its deadline.
func TestKnock(t *testing.T) {
	listen := func() net.Listener {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	stopped, serving := listen(), listen()
	server := grpc.NewServer()
	go server.Serve(serving)
	t.Cleanup(server.Stop)
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	for _, tt := range []struct {
		name  string
		ctx   context.Context
		at    net.Listener
		want  presence
		hangs bool
	}{{"stopped", expired, stopped, mute, true}, {"serving", t.Context(), serving, talking, false}} {
		conn, err := net.Dial("tcp", tt.at.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		there := greet(tt.ctx, conn)
		conn.Close()
		var p doctor.Process
		silent(&p, errors.New("connection closed"), there, true)
		if there != tt.want || p.Hangs != tt.hangs {
			t.Errorf("%s: %d, hangs %t, want %d, %t", tt.name, there, p.Hangs, tt.want, tt.hangs)
		}
	}
}
