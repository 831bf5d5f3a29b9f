package rpc_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// placedStub lets a client keep its Hello.
type placedStub struct{ *stub }

func (placedStub) Placement() ring.Placement { return ring.BySlot }

func defaultClient(t *testing.T, addr string) *rpc.Client {
	t.Helper()
	c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func isOverload(err error) bool {
	return errors.Is(err, access.ErrCrowded) && !errors.Is(err, node.ErrUnknown) && strings.Contains(err.Error(), "overloaded")
}

// Go clients start more writes than fit in the timeout of an attempt. Each write is executed once, or is refused.
func TestCrowdOfGoClients(t *testing.T) {
	const perOp = 300 * time.Microsecond
	writes := testtier.Pick(8_000, 18_000)
	for _, clients := range []int{20, 1}[:testtier.Pick(1, 2)] {
		bubble(t, func(t *testing.T) {
			var executed, succeeded, failed atomic.Int64
			capacity := &doortest.Limited{PerOp: perOp}
			s := serve(t, placedStub{&stub{do: func(context.Context, node.Op) (node.Result, error) {
				executed.Add(1)
				time.Sleep(capacity.Enqueue(1))
				return node.Result{}, nil
			}}}, rpc.ServerOptions{})
			var all sync.WaitGroup
			for range clients {
				c := defaultClient(t, s.addr)
				for i := range writes / clients {
					all.Go(func() {
						if _, err := c.Put(t.Context(), key(i), nil, node.LevelQuorum); err == nil {
							succeeded.Add(1)
						} else if !isOverload(err) {
							if n := failed.Add(1); n == 1 {
								t.Error(err)
							}
						}
					})
				}
			}
			all.Wait()
			// Operations wait at the server for up to 1 s. The last message may exceed the initial limit of 2,000.
			most, _ := capacity.Peak()
			if n := succeeded.Load(); n != executed.Load() || n < int64(time.Second/perOp) || most > 3100 {
				t.Errorf("%d clients: %d of %d executed writes succeeded, with up to %d at once", clients, n, executed.Load(), most)
			}
		})
	}
}

// The owner recognizes a retry only if it knows when the first attempt was sent.
func TestRetryAgesWhileItWaitsInTheClient(t *testing.T) {
	const crowd, perOp = 1100, 300 * time.Millisecond // more than the client sends at once
	bubble(t, func(t *testing.T) {
		var first time.Time
		s := serve(t, placedStub{&stub{do: func(_ context.Context, op node.Op) (node.Result, error) {
			switch {
			case string(op.Key) != "retried":
				time.Sleep(perOp)
			case !op.Retry:
				first = time.Now()
				time.Sleep(perOp / 10)
				return node.Result{}, node.ErrUnknown
			case op.Age < perOp:
				t.Errorf("the retry claims the age %v after %v", op.Age, time.Since(first))
			}
			return node.Result{}, nil
		}}}, rpc.ServerOptions{})
		c := defaultClient(t, s.addr)
		var all sync.WaitGroup
		put := func(key []byte) {
			if _, err := c.Put(t.Context(), key, nil, node.LevelQuorum); err != nil {
				t.Error(err)
			}
		}
		all.Go(func() { put([]byte("retried")) })
		time.Sleep(perOp / 20)
		for i := range crowd {
			all.Go(func() { put(key(i)) })
		}
		all.Wait()
	})
}

// A refusal must cost less than the work that it avoids. Once the queue is full, the server does not even wait for the
// request.
func TestFullQueueRefusesRPCsAtTheirHeaders(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, placedStub{&stub{}}, rpc.ServerOptions{})
		admission := s.Internal(contract.InModule{}).Admission()
		defer doortest.Occupy(admission)()
		conn, err := rpc.NewConn(s.addr)
		if err != nil {
			t.Fatal(err)
		}
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer conn.Close()
		for i := range 8 {
			waiting.Go(func() { _, _ = chordv1.NewKVServiceClient(conn).Put(t.Context(), &chordv1.PutRequest{Key: key(i)}) })
		}
		time.Sleep(time.Millisecond)

		const timeout = 900 * time.Millisecond // too short to queue behind the others
		stream, err := conn.NewStream(within(t, timeout), &grpc.StreamDesc{ClientStreams: true}, chordv1.KVService_Put_FullMethodName)
		if err == nil {
			err = stream.RecvMsg(new(chordv1.PutResponse))
		}
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "overloaded") || admission.Stats().Refused != 1 {
			t.Errorf("got %v and %+v, want one refusal", err, admission.Stats())
		}
		if _, err := chordv1.NewRingServiceClient(conn).Hello(within(t, timeout), &chordv1.HelloRequest{}); status.Code(err) == codes.ResourceExhausted {
			t.Errorf("Hello: %v", err)
		}
	})
}

func TestOverloadRefusesOnlyClients(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, placedStub{&stub{do: func(context.Context, node.Op) (node.Result, error) {
			t.Error("a client's write has started")
			return node.Result{}, nil
		}}}, rpc.ServerOptions{})
		defer doortest.Occupy(s.Internal(contract.InModule{}).Admission())()

		if _, err := defaultClient(t, s.addr).Put(t.Context(), key(1), nil, node.LevelQuorum); !isOverload(err) {
			t.Errorf("Go client: %v", err)
		}
		conn, err := rpc.NewConn(s.addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, err = chordv1.NewKVServiceClient(conn).Put(within(t, time.Second), &chordv1.PutRequest{Key: key(1)})
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "overloaded") {
			t.Errorf("gRPC client: %v", err)
		}
		to := ring.Ref{Addr: s.addr}
		if _, err := newPeers(t).Do(within(t, time.Second), to, node.Op{Kind: node.OpPut, Key: key(1)}); err != nil {
			t.Errorf("forwarded write: %v", err)
		}
	})
}
