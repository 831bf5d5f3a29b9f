package memcache_test

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/memcache"
)

// hookedWrites is a ring whose writes go to a function.
type hookedWrites struct {
	door.Ring
	write func(context.Context, node.Op) (node.Result, error)
}

func (r hookedWrites) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if op.Reads() {
		return r.Ring.Do(ctx, op)
	}
	return r.write(ctx, op)
}

func clientOf(t *testing.T, r door.Ring) *client {
	conn, _ := net.Pipe()
	c := &client{t: t, s: memcache.New(memcache.Config{Keys: door.NewKeys(r), MaxValue: maxValue, AllowFlush: true}).Session(conn)}
	t.Cleanup(c.s.Close)
	return c
}

const unknown = "SERVER_ERROR outcome unknown\r\n"

// After a lost response, no later failure makes the client believe that nothing was applied.
func TestRetryKeepsUnknownOutcome(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		healthy := clientOf(t, p)
		for _, cause := range []error{node.ErrStoreFull, node.ErrInvalid, node.ErrMinority, quota.ErrExhausted} {
			for request, value := range map[string]string{"incr k 1": "2", "ma k q": "2", "append k 0 0 1\r\n0": "10", "replace k 0 0 1\r\n7": "7"} {
				healthy.send("set k 0 0 1\r\n1\r\n")
				var sent atomic.Bool
				got := clientOf(t, hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
					if again := sent.Swap(true); again {
						return node.Result{}, cause
					}
					_, _ = p.Do(ctx, op) // the response is lost
					return node.Result{}, node.ErrUnknown
				}}).send(request + "\r\n")
				if stored := healthy.send("get k\r\n"); got != unknown || !strings.Contains(stored, "\n"+value+"\r") {
					t.Errorf("%q after %q: got %q, and then %q", request, cause, got, stored)
				}
			}
		}
	})
}

func TestPartialFlushIsUnknown(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		p := doortest.New(t)
		clientOf(t, p).send("set good 0 0 1\r\n1\r\nset bad 0 0 1\r\n1\r\n")
		got := clientOf(t, hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
			if string(op.Key) == "bad" {
				return node.Result{}, node.ErrMinority
			}
			return p.Do(ctx, op)
		}}).send("flush_all\r\n")
		if got != unknown {
			t.Errorf("got %q", got)
		}
	})
}

// A client that closes its sending side during a write gets all replies.
func TestHalfClose(t *testing.T) {
	p, closed := doortest.New(t), make(chan struct{})
	keys := door.NewKeys(hookedWrites{p, func(ctx context.Context, op node.Op) (node.Result, error) {
		<-closed
		return p.Do(ctx, op)
	}})
	server := door.NewServer(door.Config{Timeout: time.Hour, Open: memcache.New(memcache.Config{Keys: keys, MaxValue: maxValue}).Session})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(l)
	defer server.Stop(context.Background())
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = io.WriteString(c, "set k 0 0 1\r\n1\r\nincr k 1\r\nincr k 1\r\n") // if it fails, a reply is missing
	_ = c.(*net.TCPConn).CloseWrite()                                        // likewise
	close(closed)
	if got, err := io.ReadAll(c); string(got) != "STORED\r\n2\r\n3\r\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
