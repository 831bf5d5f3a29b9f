package rpc_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/metrics"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// openFrames opens a stream without HTTP/2 to a server without a network. cfg nil: the ring is not encrypted.
func openFrames(t *testing.T, to *pipes, method string, cfg *tls.Config, token string) *frames.Stream {
	t.Helper()
	conn, err := to.dial(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if cfg != nil {
		conn = tls.Client(conn, cfg)
	}
	carried := metadata.MD{}
	if token != "" {
		carried.Set("authorization", "Bearer "+token)
	}
	stream, err := frames.Open(t.Context(), conn, nil, method, carried, 64<<20, metrics.Into(nil).Traffic(""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(stream.Close)
	return stream
}

func newPipes() *pipes { return &pipes{conns: make(chan net.Conn), ended: make(chan struct{})} }

// gets is a message that asks for so many values, which have the numbers from first on.
func gets(first, n int) *chordv1.OpBatch {
	batch := &chordv1.OpBatch{}
	for i := first; i < first+n; i++ {
		get := &chordv1.GetRequest{Key: key(i), Direct: true}
		batch.Calls = append(batch.Calls, &chordv1.OpCall{Seq: uint64(i), Op: &chordv1.OpCall_Get{Get: get}})
	}
	return batch
}

// receive returns the next replies.
func receive(t *testing.T, from *frames.Stream) []*chordv1.OpReply {
	t.Helper()
	var m chordv1.OpBatchReply
	if err := from.RecvMsg(&m); err != nil {
		t.Fatal(err)
	}
	return m.GetReplies()
}

// beginnings is a listener that notes with which four bytes its connections begin.
type beginnings struct {
	net.Listener
	mu  sync.Mutex
	all []string
}

func (l *beginnings) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &begins{Conn: conn, in: l}, nil
}

type begins struct {
	net.Conn
	in    *beginnings
	noted bool
}

func (c *begins) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n >= 4 && !c.noted {
		c.noted = true
		c.in.mu.Lock()
		defer c.in.mu.Unlock()
		c.in.all = append(c.in.all, string(b[:4]))
	}
	return n, err
}

// The operations of clients and the records of processes go without HTTP/2 where the server takes them so, else by
// gRPC, as to a process of an older version, with the same results.
func TestWithAndWithoutHTTP2(t *testing.T) {
	for _, test := range []struct {
		name   string
		opts   rpc.ServerOptions
		framed bool
	}{{"frames", rpc.ServerOptions{}, true}, {"gRPC", rpc.ServerOptions{Creds: insecure.NewCredentials()}, false}} {
		runBubble(t, test.name, func(t *testing.T) {
			var kept sync.Map // node.Result by key
			do := func(_ context.Context, op node.Op) (node.Result, error) {
				switch was, found := kept.Load(string(op.Key)); {
				case op.Kind == node.OpGet && found:
					return was.(node.Result), nil
				case op.Kind == node.OpGet:
					return node.Result{}, nil
				case op.Kind == node.OpDelete:
					kept.Delete(string(op.Key))
					return node.Result{Found: found}, nil
				case found:
					return node.Result{}, &node.ConditionError{Conflict: node.Changed, Found: true, Version: was.(node.Result).Version}
				}
				r := node.Result{Found: true, Value: op.Value, Version: node.Version{Time: 1 + uint64(len(op.Value)), Origin: 7}}
				kept.Store(string(op.Key), r)
				return r, nil
			}
			lis := &beginnings{Listener: listen(t, "127.0.0.1:0")}
			s := serveOn(t, lis, &stub{do: do, serve: do, fetch: func(_ context.Context, wants []node.Want) ([]node.Found, error) {
				r := record(1)
				return []node.Found{{Version: r.Version, Record: r}}, nil
			}}, test.opts)
			c, peers, ctx := newClient(t, s.addr, nil), newPeers(t), within(t, time.Minute)
			for i, size := range []int{0, 1, 16 << 10, 1 << 20} {
				value := bytes.Repeat([]byte{byte(i), 'v'}, size/2+1)[:size]
				if _, err := c.Put(ctx, key(i), value, node.LevelQuorum); err != nil {
					t.Errorf("put %d bytes: %v", size, err)
				}
				got, err := c.Get(ctx, key(i), node.LevelQuorum)
				if err != nil || !got.Found || !bytes.Equal(got.Value, value) || got.Version.Time != 1+uint64(size) {
					t.Errorf("get %d bytes: got %d of version %v (%v)", size, len(got.Value), got.Version, err)
				}
				var condition *node.ConditionError
				if _, err := c.Put(ctx, key(i), value, node.LevelQuorum); !errors.As(err, &condition) || condition.Version != got.Version {
					t.Errorf("a write that is refused: got %v", err)
				}
				if _, err := c.Delete(ctx, key(i), node.LevelQuorum); err != nil {
					t.Errorf("delete: %v", err)
				}
				if got, err := c.Get(ctx, key(i), node.LevelQuorum); err != nil || got.Found {
					t.Errorf("get what is deleted: got %v (%v)", got, err)
				}
			}
			to := memberAt(ring.Ref{Addr: s.addr})
			if got, err := peers.Apply(ctx, to, node.Ballot{}, []node.Record{record(1)}, nil); err != nil || len(got) != 1 || got[0] != record(1).Version {
				t.Errorf("apply: got %v (%v)", got, err)
			}
			if got, err := peers.Fetch(ctx, to, node.Ballot{}, []node.Want{{Key: key(1)}}); err != nil || !bytes.Equal(got[0].Record.Value, record(1).Value) {
				t.Errorf("fetch: got %v (%v)", got, err)
			}
			lis.mu.Lock()
			defer lis.mu.Unlock()
			if framed := slices.Contains(lis.all, "GET "); framed != test.framed || !slices.Contains(lis.all, "PRI ") {
				t.Errorf("connections began with %q", lis.all)
			}
		})
	}
}

// A client that asks and never reads stops itself, before its answers fill the memory, and nobody else.
func TestFramesThatNobodyReads(t *testing.T) {
	const clients, size, limit = 10, 16 << 10, 4 << 20
	bubble(t, func(t *testing.T) {
		var answered atomic.Int64
		value := make([]byte, size)
		count, lis := rpc.NewMetrics(), newPipes()
		serveOn(t, lis, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			answered.Add(size)
			return node.Result{Found: true, Value: value}, nil
		}}, rpc.ServerOptions{Metrics: count, MaxUnread: limit})
		var unresponsive []*frames.Stream
		for range clients {
			stream := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
			if err := stream.SendMsg(gets(0, 300)); err != nil {
				t.Fatal(err)
			}
			unresponsive = append(unresponsive, stream)
		}
		synctest.Wait()
		if n := answered.Load(); n == 0 || n > limit+clients*size { // each may have one answer whatever the others have
			t.Errorf("%d KiB of answers were made, want at most %d", n>>10, (limit+clients*size)>>10)
		}
		other := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
		for i := range 20 {
			if err := other.SendMsg(gets(i, 1)); err != nil {
				t.Fatal(err)
			}
			if got := receive(t, other); len(got) != 1 || got[0].GetSeq() != uint64(i) || len(got[0].GetGet().GetValue()) != size {
				t.Fatalf("somebody else got %d replies", len(got))
			}
		}
		for _, stream := range unresponsive {
			stream.Close()
		}
		synctest.Wait()
		if held := metric(t, count, "chord_rpc_unread_bytes"); held != 0 {
			t.Errorf("%v bytes are held for clients that are gone", held)
		}
	})
}

// A server that stops answers what has begun, refuses what comes, and says at the end that nothing else was applied.
func TestFramesOfAServerThatStops(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var begun atomic.Int64
		release := make(chan struct{})
		lis := newPipes()
		s := serveOn(t, lis, &stub{serve: func(context.Context, node.Op) (node.Result, error) {
			begun.Add(1)
			<-release
			return node.Result{Found: true}, nil
		}}, rpc.ServerOptions{})
		stream := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
		idle := openFrames(t, lis, chordv1.ReplicaService_Batch_FullMethodName, nil, "")
		if err := stream.SendMsg(gets(0, 2)); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		stopped := make(chan struct{})
		go func() {
			defer close(stopped)
			s.GracefulStop(context.Background())
		}()
		synctest.Wait()
		if err := stream.SendMsg(gets(2, 1)); err != nil {
			t.Fatal(err)
		}
		if got := receive(t, stream); len(got) != 1 || got[0].GetSeq() != 2 || got[0].GetError().GetReason() != "NOT_READY" {
			t.Errorf("a call that came late: got %v", got)
		}
		close(release)
		for answered := 0; answered < 2; {
			for _, r := range receive(t, stream) {
				if r.GetSeq() > 1 || !r.GetGet().GetFound() {
					t.Errorf("a call that had begun: got %v", r)
				}
				answered++
			}
		}
		synctest.Wait()
		if err := stream.SendMsg(gets(3, 1)); err != nil { // the end is on its way
			t.Errorf("a call that nobody reads: %v", err)
		}
		for _, s := range []*frames.Stream{stream, idle} {
			err := wire.ErrorFromStatus(t.Context(), "there", s.RecvMsg(new(chordv1.OpBatchReply)), true)
			if !errors.Is(err, node.ErrNotReady) || rpc.MaybeApplied(err) {
				t.Errorf("the end of %s: got %v, want %v", s.Method, err, node.ErrNotReady)
			}
		}
		<-stopped
		if n := begun.Load(); n != 2 {
			t.Errorf("%d calls have begun, want 2", n)
		}
	})
}

// Stop ends all streams at once, whatever they wait for. No call is in the process afterwards. No goroutine is left
// either: the bubble would not end.
func TestFramesStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var inside atomic.Int64
		lis := newPipes()
		s := serveOn(t, lis, &stub{serve: func(ctx context.Context, op node.Op) (node.Result, error) {
			if bytes.Equal(op.Key, key(0)) {
				return node.Result{Found: true, Value: make([]byte, 1<<20)}, nil
			}
			inside.Add(1)
			defer inside.Add(-1)
			<-ctx.Done()
			return node.Result{}, ctx.Err()
		}}, rpc.ServerOptions{})
		var streams []*frames.Stream
		for _, batch := range []*chordv1.OpBatch{{}, gets(0, 1), gets(1, 1)} { // idle, not read, under way
			stream := openFrames(t, lis, chordv1.KVService_Batch_FullMethodName, nil, "")
			if err := stream.SendMsg(batch); err != nil {
				t.Fatal(err)
			}
			streams = append(streams, stream)
		}
		synctest.Wait()
		if inside.Load() != 1 {
			t.Fatalf("%d calls are under way, want 1", inside.Load())
		}
		began := time.Now()
		s.Stop()
		if took := time.Since(began); took != 0 || inside.Load() != 0 {
			t.Errorf("stopped after %v, with %d calls under way", took, inside.Load())
		}
		for i, stream := range streams {
			if err := stream.RecvMsg(new(chordv1.OpBatchReply)); err == nil || err == io.EOF || !rpc.MaybeApplied(wire.ErrorFromStatus(t.Context(), "", err, true)) {
				t.Errorf("stream %d: got %v, want that the outcome is open", i, err)
			}
		}
	})
}

// Without HTTP/2, too, an encrypted ring lets everybody call what they may, and nothing else.
func TestFramesOfTheEncrypted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 1)
		const ops, records = chordv1.KVService_Batch_FullMethodName, chordv1.ReplicaService_Batch_FullMethodName
		client, operator := tokenFor(t, everything, 0), tokenFor(t, access.Grant{Role: access.Operator, Name: "alice"}, 0)
		byToken, process := client.TLS(frames.Protocol), certificates(ringKeys, 2).Peer(frames.Protocol)
		for _, test := range []struct {
			name, method string
			cfg          *tls.Config
			token        string
			want         codes.Code
		}{
			{"a client", ops, byToken, client.Text(), codes.OK},
			{"a process", ops, process, "", codes.OK},
			{"a process", records, process, "", codes.OK},
			{"a client", records, byToken, client.Text(), codes.PermissionDenied},
			{"an operator", records, byToken, operator.Text(), codes.PermissionDenied},
			{"nobody", ops, byToken, "", codes.Unauthenticated},
			{"a forged token", ops, byToken, client.Text() + "x", codes.Unauthenticated},
			{"a client", "/chord.v1.Unknown/Batch", byToken, client.Text(), codes.PermissionDenied},
			{"a client", chordv1.KVService_Watch_FullMethodName, byToken, client.Text(), codes.InvalidArgument},
		} {
			stream := openFrames(t, r.ports[0], test.method, test.cfg, test.token)
			if test.want != codes.OK {
				if err := stream.RecvMsg(new(chordv1.OpBatchReply)); status.Code(err) != test.want {
					t.Errorf("%s calls %s: got %v, want %v", test.name, test.method, err, test.want)
				}
				continue
			}
			var answer chordv1.OpBatchReply // the numbers of calls and replies are alike in both services
			if err := errors.Join(stream.SendMsg(gets(1, 1)), stream.RecvMsg(&answer)); err != nil || len(answer.GetReplies()) != 1 {
				t.Errorf("%s calls %s: got %v (%v)", test.name, test.method, answer.GetReplies(), err)
			}
		}
	})
}

// Who is revoked is cut off in the middle of a stream, and does not get another.
func TestFramesOfTheRevoked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newSecureRing(t, 1)
		client, other := tokenFor(t, everything, 0), tokenFor(t, access.Grant{Role: access.Client, Name: "shop", All: access.ReadAll}, 0)
		open := func(token access.Token) *frames.Stream {
			return openFrames(t, r.ports[0], chordv1.KVService_Batch_FullMethodName, token.TLS(frames.Protocol), token.Text())
		}
		get := func(from *frames.Stream) error {
			return errors.Join(from.SendMsg(gets(1, 1)), from.RecvMsg(new(chordv1.OpBatchReply)))
		}
		ends, lasts := open(client), open(other)
		if err := errors.Join(get(ends), get(lasts)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute) // of the bubble: a token that is made after the revocation counts
		alice := tokenFor(t, access.Grant{Role: access.Operator, Name: "alice"}, 0)
		revoke := &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: "client:web"}}
		if _, err := chordv1.NewAccessServiceClient(r.connect(0, alice.Pass())).Revoke(t.Context(), revoke); err != nil {
			t.Fatal(err)
		}
		if err := ends.RecvMsg(new(chordv1.OpBatchReply)); status.Code(err) != codes.Unavailable {
			t.Errorf("the stream of who is revoked: got %v", err)
		}
		if err := open(client).RecvMsg(new(chordv1.OpBatchReply)); status.Code(err) != codes.Unauthenticated {
			t.Errorf("another stream: got %v", err)
		}
		if err := get(lasts); err != nil {
			t.Errorf("the stream of somebody else: %v", err)
		}
	})
}

// Who sends more than a message may have is told so.
func TestFramesOfTooMuch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, &stub{}, rpc.ServerOptions{})
		conn, err := dialRaw(t.Context(), s.addr)
		if err != nil {
			t.Fatal(err)
		}
		stream, err := frames.Open(t.Context(), conn, nil, chordv1.KVService_Batch_FullMethodName, nil, 1<<20, metrics.Into(nil).Traffic(""))
		if err != nil {
			t.Fatal(err)
		}
		put := &chordv1.PutRequest{Key: key(1), Value: make([]byte, 8<<20)}
		go func() {
			_ = stream.SendMsg(&chordv1.OpBatch{Calls: []*chordv1.OpCall{{Op: &chordv1.OpCall_Put{Put: put}}}}) // the server ends it
		}()
		if err := stream.RecvMsg(new(chordv1.OpBatchReply)); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("got %v, want ResourceExhausted", err)
		}
	})
}

// A short program needs one connection, unless it moves a large value or goes on.
func TestOneConnection(t *testing.T) {
	for _, test := range []struct {
		name   string
		op     node.Op
		stored int
		times  int
		framed bool
	}{
		{"small get", node.Op{Kind: node.OpGet}, 1000, 1, false},
		{"small put", node.Op{Kind: node.OpPut, Value: []byte("v")}, 0, 1, false},
		{"large get", node.Op{Kind: node.OpGet}, 1 << 20, 1, true},
		{"large put", node.Op{Kind: node.OpPut, Value: make([]byte, 1<<20)}, 0, 1, true},
		{"many gets", node.Op{Kind: node.OpGet}, 1000, 10, true},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			do := func(context.Context, node.Op) (node.Result, error) {
				return node.Result{Found: true, Value: make([]byte, test.stored), Version: node.Version{Time: 1}}, nil
			}
			lis := &beginnings{Listener: listen(t, "127.0.0.1:0")}
			c := newClient(t, serveOn(t, lis, &stub{do: do, serve: do}, rpc.ServerOptions{}).addr, nil)
			c.Internal(contract.InModule{}).UseOneConnection()
			test.op.Key = key(1)
			began := time.Now()
			for range test.times {
				if r, err := c.Do(t.Context(), test.op); err != nil || len(r.Value) != test.stored {
					t.Fatalf("got %d bytes (%v), want %d", len(r.Value), err, test.stored)
				}
			}
			want := []string{"PRI "}
			if test.framed {
				want = append(want, "GET ")
			}
			lis.mu.Lock()
			defer lis.mu.Unlock()
			if took := time.Since(began); !slices.Equal(lis.all, want) || took > 0 {
				t.Errorf("connections began with %q and it took %v, want %q and no backoff", lis.all, took, want)
			}
		})
	}
}
