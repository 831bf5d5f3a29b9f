package rpc_test

import (
	"bytes"
	"context"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// ask makes calls on streams of one connection and never reads an answer.
func ask(t *testing.T, addr, method string, streams int, messages ...proto.Message) {
	t.Helper()
	conn, err := rpc.NewConn(addr, grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	for range streams {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range messages {
			if err := stream.SendMsg(m); err != nil {
				t.Fatal(err)
			}
		}
		if err := stream.CloseSend(); err != nil {
			t.Fatal(err)
		}
	}
}

// metric returns the value of one without labels.
func metric(t *testing.T, m *rpc.Metrics, name string) float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(m)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			return f.GetMetric()[0].GetGauge().GetValue() + f.GetMetric()[0].GetCounter().GetValue()
		}
	}
	t.Fatalf("there is no metric %s", name)
	return 0
}

// Clients that ask and never read have to wait before their answers fill the memory, whatever they ask for and however
// many they are. Others are served meanwhile, and what was held for them is free when they are gone.
//
// The test runs in real time because the garbage collector releases responses that gRPC drops, and a goroutine outside
// a bubble must not wake one inside.
func TestClientsThatNeverRead(t *testing.T) {
	const (
		clients = 20
		size    = 128 << 10 // of an answer: more than goes out before it is read
		limit   = 16 << 20
	)
	batch := &chordv1.OpBatch{}
	for i := range 1000 {
		get := &chordv1.GetRequest{Key: key(i), Direct: i%2 == 0}
		batch.Calls = append(batch.Calls, &chordv1.OpCall{Seq: uint64(i), Op: &chordv1.OpCall_Get{Get: get}})
	}
	value := bytes.Repeat([]byte("x"), size)
	everything := &chordv1.Arc{After: make([]byte, 20), Through: make([]byte, 20)}
	for _, test := range []struct {
		name, method string
		streams      int
		message      proto.Message
	}{
		{"batches", chordv1.KVService_Batch_FullMethodName, 2, batch},
		{"gets", chordv1.KVService_Get_FullMethodName, 30, &chordv1.GetRequest{Key: key(1)}},
		{"watches", chordv1.KVService_Watch_FullMethodName, 30, &chordv1.WatchRequest{Key: key(1)}},
		{"scans", chordv1.ReplicaService_List_FullMethodName, 30, &chordv1.ListRequest{Arc: everything, Limit: 128}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var answered, watching atomic.Int64
			allWatch := make(chan struct{})
			read := func(context.Context, node.Op) (node.Result, error) {
				answered.Add(size)
				return node.Result{Found: true, Value: value}, nil
			}
			proc := &stub{do: read, serve: read}
			proc.watch = func(ctx context.Context, _ []byte, _ node.Version, tell func(node.Result) error) error {
				if watching.Add(1) == clients*int64(test.streams) {
					close(allWatch) // the value changes, and all are told at the same moment
				}
				select {
				case <-allWatch:
				case <-ctx.Done():
					return ctx.Err()
				}
				if err := tell(node.Result{Found: true, Value: value}); err != nil {
					return err
				}
				answered.Add(size)
				<-ctx.Done()
				return ctx.Err()
			}
			proc.list = func(ring.Arc, node.Cursor, int) ([]node.Entry, error) {
				answered.Add(size)
				entries := make([]node.Entry, 128)
				for i := range entries {
					entries[i] = node.Entry{Key: value[:1<<10], Version: node.Version{Time: 1}}
				}
				return entries, nil
			}
			metrics := rpc.NewMetrics()
			s := serve(t, proc, rpc.ServerOptions{Metrics: metrics, MaxUnread: limit, DefaultTimeout: patience, MaxTimeout: patience})
			t.Run("", func(t *testing.T) {
				for range clients {
					ask(t, s.addr, test.method, test.streams, test.message)
				}
				eventually(t, "each of them has to wait", func() bool { return metric(t, metrics, "chord_rpc_slow_readers_total") >= clients })
				cfg := rpc.DefaultClientConfig(s.addr)
				cfg.Timeout, cfg.AttemptTimeout = patience, patience
				c, err := rpc.NewClient(cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				for i := range 20 {
					if r, err := c.Get(t.Context(), key(i), node.LevelQuorum); err != nil || len(r.Value) != size {
						t.Fatalf("get of somebody else: %d bytes (%v)", len(r.Value), err)
					}
				}
				if n := answered.Load() - 20*size; n > limit+clients*size { // each may have one answer whatever the others have
					t.Errorf("%d KiB of answers were made, want at most %d", n>>10, (limit+clients*size)>>10)
				}
			})
			eventually(t, "nothing is held any more", func() bool {
				runtime.GC()
				return metric(t, metrics, "chord_rpc_unread_bytes") == 0
			})
		})
	}
}
