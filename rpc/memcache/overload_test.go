package memcache_test

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
)

// admittingServer returns a server with the default timeout, and the Admission that its commands count toward.
func admittingServer(p *doortest.Process) (*door.Server, *load.Admission) {
	frontend := memcache.New(memcache.Config{Keys: door.NewKeys(p), MaxValue: maxValue, AllowFlush: true})
	server, admission := door.NewServer(door.Config{Timeout: 400 * time.Millisecond, Open: frontend.Session}), new(load.Admission)
	server.Internal(contract.InModule{}).ShareAdmission(admission)
	return server, admission
}

func TestOverloadedReplies(t *testing.T) {
	const refusal = "SERVER_ERROR the server is overloaded, nothing applied\r\n"
	for commands, want := range map[string]string{
		"mn\r\n":                       "MN\r\n",
		"set k 0 0 1\r\nv\r\nmn\r\n":   refusal + "MN\r\n",
		"get a b\r\nmg a v\r\n":        refusal + refusal,
		"ms k 1 q\r\nv\r\nma k N0\r\n": refusal + refusal,
		"delete k\r\nincr k 1\r\n":     refusal + refusal,

		// Nobody would see a refusal of the first command. The client may have given up on the write behind it.
		"set n 0 0 1 noreply\r\nv\r\nget n\r\n":                     "VALUE n 0 1\r\nv\r\nEND\r\n",
		"set n 0 0 1 noreply\r\nv\r\nflush_all\r\nget n\r\n":        refusal + "VALUE n 0 1\r\nv\r\nEND\r\n",
		"set n 0 0 1 noreply\r\nv\r\nset k 0 0 1\r\nv\r\nget n\r\n": refusal + "VALUE n 0 1\r\nv\r\nEND\r\n",
	} {
		raced.Bubble(t, func(t *testing.T) {
			p := doortest.New(t)
			server, admission := admittingServer(p)
			defer server.Stop(context.Background())
			time.AfterFunc(5*time.Second, doortest.Occupy(admission))

			ours, theirs := net.Pipe()
			server.ServeConn(theirs)
			go io.WriteString(ours, commands+"quit\r\n")
			if got, err := io.ReadAll(ours); string(got) != want {
				t.Errorf("%q: got %q, %v", commands, got, err)
			}
			time.Sleep(5 * time.Second)
			if got := clientOf(t, p).send("get k\r\n"); got != "END\r\n" {
				t.Errorf("after %q: got %q", commands, got)
			}
		})
	}
}

// The server must get through the refusals before the timeout of the closed connection ends.
func TestNoreplyWriteBehindRefusalsSurvivesDisconnect(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		server, admission := admittingServer(p)
		defer server.Stop(context.Background())
		time.AfterFunc(3*time.Second, doortest.Occupy(admission))

		ours, theirs := net.Pipe()
		server.ServeConn(theirs)
		if _, err := io.WriteString(ours, strings.Repeat("set k 0 0 1\r\nv\r\n", 200)+"set n 0 0 1 noreply\r\nv\r\n"); err != nil {
			t.Fatal(err)
		}
		ours.Close()
		time.Sleep(5 * time.Second)
		if got := clientOf(t, p).send("get k n\r\n"); got != "VALUE n 0 1\r\nv\r\nEND\r\n" {
			t.Errorf("got %q", got)
		}
	})
}
