package rpc_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// The server of these tests has memory for four values of plainValue in each direction. A stream's flow-control window
// is 224 KiB, and the server buffers 512 windows.
const plainValue = 256 << 10

func servePlain(t *testing.T, proc *stub) (addr string, count *rpc.Metrics) {
	count = rpc.NewMetrics()
	return serve(t, proc, rpc.ServerOptions{Metrics: count, MaxLoad: 7 << 20, MaxUnread: 4 * plainValue, DefaultTimeout: time.Minute}).addr, count
}

// dialPlain returns a connection that receives at most 64 KiB of a response before the test asks for it.
func dialPlain(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	conn, err := rpc.NewConn(addr, grpc.WithStaticStreamWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// announce begins RPCs on a new connection, and sends only the length of each request. It returns the statuses with
// which the server has answered them so far, and whether it has closed the connection.
func announce(t *testing.T, addr, method string, calls, size int) (outcome func() (statuses []string, closed bool)) {
	t.Helper()
	conn, err := dialRaw(t.Context(), addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	f := http2.NewFramer(conn, conn)
	f.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	var mu sync.Mutex
	var statuses []string
	closed := false
	go func() {
		for err := error(nil); err == nil; {
			var frame http2.Frame
			frame, err = f.ReadFrame()
			mu.Lock()
			closed = err != nil
			if headers, ok := frame.(*http2.MetaHeadersFrame); ok {
				for _, field := range headers.Fields {
					if field.Name == "grpc-status" {
						statuses = append(statuses, field.Value)
					}
				}
			}
			mu.Unlock()
		}
	}()
	var head strings.Builder
	for _, field := range [][2]string{{":method", "POST"}, {":scheme", "http"}, {":path", method}, {":authority", "x"}, {"content-type", "application/grpc"}} {
		_ = hpack.NewEncoder(&head).WriteField(hpack.HeaderField{Name: field[0], Value: field[1], Sensitive: true})
	}
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(second(io.WriteString(conn, http2.ClientPreface)))
	must(f.WriteSettings())
	for i := range uint32(calls) {
		must(f.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: []byte(head.String()), EndHeaders: true}))
		must(f.WriteData(2*i+1, false, binary.BigEndian.AppendUint32([]byte{0}, uint32(size))))
	}
	synctest.Wait()
	return func() ([]string, bool) {
		mu.Lock()
		defer mu.Unlock()
		return statuses, closed
	}
}

// Large requests are not read before there is memory for them, and all succeed. Small ones do not wait for them.
func TestPlainRequestsWaitUnread(t *testing.T) {
	const calls = 16
	put := &chordv1.PutRequest{Key: key(1), Value: make([]byte, plainValue)}
	change := &chordv1.ChangeRequest{Key: key(1), Value: put.Value, Kind: chordv1.ChangeKind_CHANGE_KIND_APPEND}
	for _, test := range []struct {
		name, method string
		conns        int
		request      proto.Message
	}{
		{"puts on one connection", chordv1.KVService_Put_FullMethodName, 1, put},
		{"changes on many connections", chordv1.KVService_Change_FullMethodName, calls, change},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			disk := make(chan struct{})
			addr, count := servePlain(t, &stub{do: func(_ context.Context, op node.Op) (node.Result, error) {
				if len(op.Value) == plainValue {
					<-disk
				}
				return node.Result{}, nil
			}})
			var all sync.WaitGroup
			defer all.Wait()
			defer close(disk)
			var conn *grpc.ClientConn
			for range test.conns {
				conn = dialPlain(t, addr)
				for range calls / test.conns {
					conn := conn
					all.Go(func() {
						if err := conn.Invoke(t.Context(), test.method, test.request, new(chordv1.PutResponse)); err != nil {
							t.Error(err)
						}
					})
				}
			}
			time.Sleep(100 * time.Millisecond)
			if read := sum(t, count, "chord_rpc_received_bytes_total") / plainValue; read < 1 || read > 4 {
				t.Errorf("the server has read %.1f requests, want between 1 and 4", read)
			}
			if _, err := chordv1.NewKVServiceClient(conn).Put(within(t, time.Second), &chordv1.PutRequest{Key: key(2), Value: key(2)}); err != nil {
				t.Errorf("a small put: %v", err)
			}
		})
	}
}

// The server refuses a request by its length alone if no value can be that large, or if its buffers are full.
func TestPlainRequestsAreRefusedUnread(t *testing.T) {
	for _, test := range []struct {
		name, method         string
		calls, size, refused int
		status               string
	}{
		{"oversized put", chordv1.KVService_Put_FullMethodName, 1, 2 << 20, 1, "3"},
		{"oversized watch", chordv1.KVService_Watch_FullMethodName, 1, 1 << 20, 1, "3"},
		{"oversized message", chordv1.KVService_Batch_FullMethodName, 1, 1 << 30, 1, "8"},
		// A connection has 300 windows, and the two large requests that it may send need none.
		{"many puts", chordv1.KVService_Put_FullMethodName, 324, 224 << 10, 24, "8"},
		{"many batches", chordv1.KVService_Batch_FullMethodName, 324, plainValue, 22, "8"},
		{"many lookups", chordv1.RingService_Route_FullMethodName, 324, plainValue, 22, "8"},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			addr, _ := servePlain(t, &stub{})
			got, _ := announce(t, addr, test.method, test.calls, test.size)()
			if n := len(got); n < test.refused || n > min(test.refused+2, test.calls) || got[0] != test.status {
				t.Errorf("got the statuses %v, want %d times %s", got, test.refused, test.status)
			}
		})
	}
}

// One stalled upload delays nobody. If several fill the memory, they are disconnected, but only once it is needed.
func TestStalledUploads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addr, _ := servePlain(t, &stub{})
		kv := chordv1.NewKVServiceClient(dialPlain(t, addr))
		put := func(size int, timeout time.Duration) {
			t.Helper()
			if _, err := kv.Put(within(t, timeout), &chordv1.PutRequest{Key: key(1), Value: make([]byte, size)}); err != nil {
				t.Errorf("put of %d bytes: %v", size, err)
			}
		}
		one := announce(t, addr, chordv1.KVService_Put_FullMethodName, 150, plainValue)
		put(plainValue, time.Millisecond)
		other := announce(t, addr, chordv1.KVService_Put_FullMethodName, 150, plainValue)
		put(100<<10, time.Millisecond)
		disconnected := func() bool {
			synctest.Wait()
			_, a := one()
			_, b := other()
			return a || b
		}
		time.Sleep(20 * time.Second)
		if disconnected() {
			t.Error("a client was disconnected although nobody needed its memory")
		}
		put(plainValue, 2*time.Second) // the server checks once a second
		if !disconnected() {
			t.Error("no client was disconnected")
		}
	})
}

// thinLink is a connection that sends rate bytes in each second.
type thinLink struct {
	net.Conn
	rate int
}

func (c thinLink) Write(b []byte) (n int, err error) {
	for part := range slices.Chunk(b, c.rate) {
		time.Sleep(time.Duration(len(part)) * time.Second / time.Duration(c.rate))
		written, err := c.Conn.Write(part)
		if n += written; err != nil {
			return n, err
		}
	}
	return n, nil
}

// upload starts a put of plainValue over a thin link. The put must succeed.
func upload(t *testing.T, all *sync.WaitGroup, addr string, rate int) {
	t.Helper()
	conn, err := rpc.NewConn(addr, grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dialRaw(ctx, addr)
		return thinLink{conn, rate}, err
	}))
	if err != nil {
		t.Fatal(err)
	}
	all.Go(func() {
		defer conn.Close()
		if _, err := chordv1.NewKVServiceClient(conn).Put(t.Context(), &chordv1.PutRequest{Key: key(1), Value: make([]byte, plainValue)}); err != nil {
			t.Errorf("slow upload: %v", err)
		}
	})
}

// A burst is queued as long as it fits in 5/16 of the memory.
func TestPlainBurstsWait(t *testing.T) {
	for _, test := range []struct {
		name, method       string
		conns, calls, size int
	}{
		{"small puts", chordv1.KVService_Put_FullMethodName, 1, 1000, 40 << 10},
		{"larger puts", chordv1.KVService_Put_FullMethodName, 1, 330, 200 << 10},
		{"batches", chordv1.KVService_Batch_FullMethodName, 4, 50, 250 << 10},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			addr, _ := servePlain(t, &stub{})
			for range test.conns {
				if statuses, closed := announce(t, addr, test.method, test.calls, test.size)(); len(statuses) > 0 || closed {
					t.Errorf("%d calls were refused; disconnected: %v", len(statuses), closed)
				}
			}
		})
	}
}

// A Batch stream that has carried calls continues while new calls are refused.
func TestOpenBatchOutlastsFullBuffers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addr, _ := servePlain(t, &stub{})
		kv := chordv1.NewKVServiceClient(dialPlain(t, addr))
		stream, err := kv.Batch(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		put := &chordv1.PutRequest{Key: key(1), Value: make([]byte, 200<<10)}
		send := func(seq uint64) {
			t.Helper()
			_ = stream.Send(&chordv1.OpBatch{Calls: []*chordv1.OpCall{{Seq: seq, Op: &chordv1.OpCall_Put{Put: put}}}}) // Recv reports a failure
			if m, err := stream.Recv(); err != nil || m.GetReplies()[0].GetPut() == nil {
				t.Fatalf("put %d: got %v and %v", seq, m, err)
			}
		}
		send(1)
		for _, calls := range []int{480, 30, 1, 1} {
			announce(t, addr, chordv1.KVService_Put_FullMethodName, calls, 200<<10+calls*50)
		}
		announce(t, addr, chordv1.KVService_Put_FullMethodName, 40, 20<<10)
		if _, err := kv.Put(t.Context(), put); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a new call: got %v, want a refusal", err)
		}
		send(2)
	})
}

// Slow uploads give up the memory for large values, which the Go clients share.
func TestSlowUploadsMakeWay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addr, _ := servePlain(t, &stub{})
		var slow sync.WaitGroup
		defer slow.Wait()
		for range 6 {
			upload(t, &slow, addr, 24<<10)
		}
		time.Sleep(3 * time.Second)
		fast := chordv1.NewKVServiceClient(dialPlain(t, addr))
		if _, err := fast.Put(within(t, time.Millisecond), &chordv1.PutRequest{Key: key(1), Value: make([]byte, plainValue)}); err != nil {
			t.Errorf("fast put: %v", err)
		}
	})
}

// An upload that makes progress is not disconnected, even while others wait for its memory.
func TestThinLinksStayConnected(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addr, _ := servePlain(t, &stub{})
		announce(t, addr, chordv1.KVService_Put_FullMethodName, 300, 224<<10) // leaves no room for slow uploads
		var slow sync.WaitGroup
		for range 5 {
			upload(t, &slow, addr, 6<<10)
		}
		slow.Wait()
	})
}

// However many connections ask for a large value without reading it, the server holds only a few copies. Small reads are
// served meanwhile. Clients that read late get their values, and those that never read make way for the others.
func TestPlainResponsesWaitForMemory(t *testing.T) {
	const clients = 16
	get := &chordv1.GetRequest{Key: key(1)}
	for _, test := range []struct {
		name, method string
		request      proto.Message
		value        func(grpc.ClientStream) ([]byte, error)
	}{
		{"gets", chordv1.KVService_Get_FullMethodName, get, receiveValue},
		{"watches", chordv1.KVService_Watch_FullMethodName, &chordv1.WatchRequest{Key: key(1)}, receiveValue},
		{"batches", chordv1.KVService_Batch_FullMethodName, gets(1, 1), func(stream grpc.ClientStream) ([]byte, error) {
			var m chordv1.OpBatchReply
			if err := stream.RecvMsg(&m); err != nil {
				return nil, err
			}
			return m.GetReplies()[0].GetGet().GetValue(), nil
		}},
	} {
		runBubble(t, test.name, func(t *testing.T) {
			large := node.Result{Found: true, Value: make([]byte, plainValue-100), Version: node.Version{Time: 1}}
			read := func(_ context.Context, op node.Op) (node.Result, error) {
				if string(op.Key) != string(key(1)) {
					return node.Result{}, nil
				}
				return large, nil
			}
			addr, count := servePlain(t, &stub{do: read, serve: read, watch: func(ctx context.Context, _ []byte, after node.Version, tell func(node.Result) error) error {
				if after.IsZero() {
					if err := tell(large); err != nil {
						return err
					}
				}
				<-ctx.Done()
				return ctx.Err()
			}})
			open := func() grpc.ClientStream {
				stream, err := dialPlain(t, addr).NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, test.method)
				if err == nil {
					err = stream.SendMsg(test.request)
				}
				if err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				return stream
			}
			var streams []grpc.ClientStream
			for range clients {
				streams = append(streams, open())
			}
			if encoded := sum(t, count, "chord_rpc_sent_bytes_total") / plainValue; encoded > 8 { // four in each budget
				t.Errorf("the server has encoded %.1f responses, want at most 8", encoded)
			}
			if _, err := chordv1.NewKVServiceClient(dialPlain(t, addr)).Get(within(t, time.Millisecond), &chordv1.GetRequest{Key: key(2)}); err != nil {
				t.Errorf("a small get: %v", err)
			}
			var served atomic.Int32
			var readers sync.WaitGroup
			for _, stream := range streams {
				readers.Go(func() {
					if value, err := test.value(stream); err == nil && len(value) == len(large.Value) {
						served.Add(1)
					}
				})
			}
			if readers.Wait(); served.Load() != clients {
				t.Errorf("%d of %d late readers got the value", served.Load(), clients)
			}
			for range clients {
				open()
			}
			if value, err := test.value(open()); err != nil || len(value) != len(large.Value) {
				t.Errorf("behind clients that never read: got %d bytes and %v", len(value), err)
			}
		})
	}
}

func receiveValue(stream grpc.ClientStream) ([]byte, error) {
	var m chordv1.GetResponse
	err := stream.RecvMsg(&m)
	return m.GetValue(), err
}

// A unary method takes exactly one request, although the server reads it without gRPC's help.
func TestUnaryRequestsAreCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addr, _ := servePlain(t, &stub{})
		for requests, want := range []codes.Code{codes.Internal, codes.OK, codes.Internal} {
			stream, err := dialPlain(t, addr).NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, chordv1.KVService_Get_FullMethodName)
			if err != nil {
				t.Fatal(err)
			}
			for range requests {
				_ = stream.SendMsg(&chordv1.GetRequest{Key: key(1)}) // the status tells what has happened
			}
			_ = stream.CloseSend()
			if _, err := receiveValue(stream); status.Code(err) != want {
				t.Errorf("%d requests: got %v, want %v", requests, err, want)
			}
		}
	})
}

// A transaction counts by its operations, which need far more memory than their encoding.
func TestTransactionsCountTheirOperations(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const most = 7 << 20 / 40
		var running atomic.Int32
		local := newLocal(1, "127.0.0.1:7400")
		local.Config.MaxValueBytes = 16 << 20
		s := serveAs(t, listen(t, local.Addr), local, &stub{do: func(context.Context, node.Op) (node.Result, error) {
			defer running.Add(-1)
			if n := running.Add(1); n > 1 {
				t.Errorf("%d transactions run at once", n)
			}
			time.Sleep(time.Millisecond)
			return node.Result{}, nil
		}}, rpc.ServerOptions{MaxLoad: 7 << 20})
		one, err := node.Txn([]node.Op{{Kind: node.OpPut, Key: []byte("{t}"), Value: []byte("v"), Flags: 1 << 20, TTL: time.Second}})
		if err != nil {
			t.Fatal(err)
		}
		send := func(parts int) error {
			m := &chordv1.ChangeRequest{Key: one.Key, Value: bytes.Repeat(one.Value, parts), Kind: chordv1.ChangeKind_CHANGE_KIND_SEVERAL}
			return second(chordv1.NewKVServiceClient(dialPlain(t, s.addr)).Change(t.Context(), m))
		}
		if err := send(most + 1); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), strconv.Itoa(most+1)) {
			t.Errorf("too many operations: got %v", err)
		}
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				if err := send(most/8 + 1); err != nil {
					t.Error(err)
				}
			})
		}
		both.Wait()
	})
}

// Large transactions take turns at their owner, whether other servers forward them or its own clients send them.
func TestTransactionsWaitAtTheOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var running, ran atomic.Int32
		run := func(context.Context, node.Op) (node.Result, error) {
			defer running.Add(-1)
			if n := running.Add(1); n > 1 {
				t.Errorf("%d transactions run at once", n)
			}
			time.Sleep(time.Second)
			ran.Add(1)
			return node.Result{}, nil
		}
		local := newLocal(1, "127.0.0.1:7400")
		local.Config.MaxValueBytes = 16 << 20
		serveAs(t, listen(t, local.Addr), local, &stub{do: run, serve: run, lookup: func(_ node.Style, id ring.ID) (found node.Lookup, _ error) {
			found.ID, found.Owner.Self.Addr = id, local.Addr
			return found, nil
		}}, rpc.ServerOptions{MaxLoad: 7 << 20})
		txn, err := node.Txn([]node.Op{{Kind: node.OpPut, Key: []byte("{t}"), Value: []byte("v")}})
		if err != nil {
			t.Fatal(err)
		}
		txn.Value = bytes.Repeat(txn.Value, 7<<20/40/8+1)
		var all sync.WaitGroup
		for range 2 {
			peers := newPeers(t)
			all.Go(func() {
				if _, err := peers.Do(within(t, 10*time.Second), ring.Ref{Addr: local.Addr}, txn); err != nil {
					t.Error(err)
				}
			})
		}
		m := &chordv1.ChangeRequest{Key: txn.Key, Value: txn.Value, Kind: chordv1.ChangeKind_CHANGE_KIND_SEVERAL}
		if _, err := chordv1.NewKVServiceClient(dialPlain(t, local.Addr)).Change(t.Context(), m); err != nil {
			t.Error(err)
		}
		if all.Wait(); ran.Load() != 3 {
			t.Errorf("%d transactions have run, want 3", ran.Load())
		}
	})
}
