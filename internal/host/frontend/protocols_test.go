package frontend

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// wantReply sends a pipeline to a door with the default settings, and checks the replies.
func wantReply(t *testing.T, r door.Ring, protocol, pipeline, want string) {
	t.Helper()
	p := Protocols{Keys: door.NewKeys(r), MaxValue: 1 << 20, AllowFlush: true, Registry: prometheus.NewRegistry()}
	server, l := door.NewServer(p.At(protocol)), bufconn.Listen(1<<10)
	go server.Serve(l)
	defer server.Stop(t.Context())
	c, err := l.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, pipeline+"quit\r\n"); err != nil {
		t.Fatal(err)
	}
	if protocol == Resp {
		want += "+OK\r\n" // the reply to QUIT
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != want {
		t.Errorf("%q: got %q, %v, want %q", pipeline, got, err, want)
	}
}

// slowScans is a ring that takes longer to scan than any command's deadline.
type slowScans struct{ door.Ring }

func (s slowScans) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, o rpc.ScanOptions, fn func(node.Record) error) error {
	time.Sleep(11 * time.Second)
	return s.Ring.Scan(ctx, arc, after, o, fn)
}

func TestCommandsBehindSlowScan(t *testing.T) {
	for _, tt := range []struct{ protocol, pipeline, want string }{
		{Resp, "FLUSHALL\r\nSET k 1\r\nGET k\r\n", "+OK\r\n+OK\r\n$1\r\n1\r\n"},
		{Resp, "DBSIZE\r\nSCAN 0\r\nRANDOMKEY\r\nINCR k\r\n", ":0\r\n*2\r\n$1\r\n0\r\n*0\r\n$-1\r\n:1\r\n"},
		{Resp, "MULTI\r\nFLUSHDB\r\nDBSIZE\r\nEXEC\r\nINCR k\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n:0\r\n:1\r\n"},
		{Resp, "KEYS *\r\nINCR k\r\n", "*0\r\n:1\r\n"},
		{Memcached, "flush_all\r\nset k 0 0 1\r\n1\r\nget k\r\n", "OK\r\nSTORED\r\nVALUE k 0 1\r\n1\r\nEND\r\n"},
	} {
		raced.Bubble(t, func(t *testing.T) {
			wantReply(t, slowScans{doortest.New(t)}, tt.protocol, tt.pipeline, tt.want)
		})
	}
}

// hangingKey is a ring in which operations on the key "hangs" time out. It counts the operations and scans that
// start with time left.
type hangingKey struct {
	door.Ring
	started int
}

func (h *hangingKey) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if string(op.Key) == "hangs" {
		<-ctx.Done()
	}
	if door.Expired(ctx) {
		return node.Result{}, context.DeadlineExceeded
	}
	h.started++
	return h.Ring.Do(ctx, op)
}

func (h *hangingKey) Scan(ctx context.Context, _ ring.Arc, _ node.Cursor, _ rpc.ScanOptions, _ func(node.Record) error) error {
	if ctx.Err() == nil {
		h.started++
	}
	return ctx.Err()
}

// After a command has timed out, the client may have sent its pipeline again, so the rest of it must not start.
func TestCommandsBehindTimeout(t *testing.T) {
	for _, tt := range []struct{ protocol, pipeline, failure string }{
		{Resp, "GET hangs\r\nSET k 1\r\nFLUSHALL\r\nSET k 2\r\n", "-UNAVAILABLE timed out because the ring is changing, or because this or an earlier command is very large; nothing was applied\r\n"},
		{Memcached, "get hangs\r\ndelete k\r\nflush_all\r\ndelete k\r\n", "SERVER_ERROR try again, nothing applied\r\n"},
	} {
		raced.Bubble(t, func(t *testing.T) {
			r := &hangingKey{Ring: doortest.New(t)}
			wantReply(t, r, tt.protocol, tt.pipeline, strings.Repeat(tt.failure, 4))
			if r.started > 0 {
				t.Errorf("%q: %d operations started after the timeout", tt.pipeline, r.started)
			}
		})
	}
}

// stalledOwner is a ring whose owner hangs until it is replaced. The first attempt reaches the owner, so its outcome is
// unknown. Later ones fail at once.
type stalledOwner struct {
	door.Ring
	replaced time.Time
	reached  atomic.Bool
}

func (s *stalledOwner) Do(ctx context.Context, op node.Op) (node.Result, error) {
	switch {
	case !time.Now().Before(s.replaced):
		return s.Ring.Do(ctx, op)
	case !s.reached.Swap(true) && !op.Reads():
		return node.Result{}, node.ErrUnknown
	}
	return node.Result{}, node.ErrSilent
}

// A Redis command waits for the failover and takes effect once. A memcached command cannot wait that long, so it fails
// without delay.
func TestStalledOwner(t *testing.T) {
	const failover = 3500 * time.Millisecond
	for _, tt := range []struct {
		protocol, pipeline, want string
		waits                    bool
	}{
		{Resp, "GET k\r\n", "$-1\r\n", true},
		{Resp, "INCR k\r\n", ":1\r\n", true},
		{Resp, "LPUSH k a\r\n", ":1\r\n", true},
		{Resp, "MULTI\r\nINCR {a}1\r\nINCR {a}2\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:1\r\n", true},
		{Memcached, "get k\r\n", "SERVER_ERROR try again, nothing applied\r\n", false},
	} {
		raced.Bubble(t, func(t *testing.T) {
			r := &stalledOwner{Ring: doortest.New(t)}
			began := time.Now()
			r.replaced = began.Add(failover)
			wantReply(t, r, tt.protocol, tt.pipeline, tt.want)
			if took := time.Since(began); (took > 0) != tt.waits {
				t.Errorf("%q took %v", tt.pipeline, took)
			}
		})
	}
}
