package rpc_test

import (
	"context"
	"errors"
	"slices"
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

// timedStub lets a client stamp its writes with the ring's time.
type timedStub struct{ placedStub }

func (timedStub) RingTime() node.RingTime {
	return node.RingTime{Agreed: time.Now(), Local: time.Now()}
}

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

// Under sustained overload, the disk stalls for some writes until their attempts have timed out. Their retries must find
// out what has happened, and the other operations must not take the server for dead.
func TestStallUnderOverloadLeavesNoUnknownOutcome(t *testing.T) {
	stallUnderOverload(t, 6, 4300*time.Millisecond) // only the growth of the queue tells this from a burst
	if testtier.Full() {
		stallUnderOverload(t, 3, 5*time.Second)
		stallUnderOverload(t, 3, 7*time.Second)
	}
}

// stallUnderOverload offers a multiple of the capacity, and stalls after the given time.
func stallUnderOverload(t *testing.T, factor int, after time.Duration) {
	const perOp, clients, stalledWrites = 2 * time.Millisecond, 3, 20
	sustained := int64(after / perOp)
	bubble(t, func(t *testing.T) {
		var executed, retried, failed atomic.Int64
		capacity := &doortest.Limited{PerOp: perOp}
		s := serve(t, placedStub{&stub{do: func(ctx context.Context, op node.Op) (node.Result, error) {
			n := executed.Add(1)
			if op.Retry {
				retried.Add(1)
			} else if n > sustained && n <= sustained+stalledWrites {
				time.Sleep(2100 * time.Millisecond)
			}
			time.Sleep(capacity.Enqueue(1))
			return node.Result{}, nil
		}}}, rpc.ServerOptions{})
		var all sync.WaitGroup
		for range clients {
			c := defaultClient(t, s.addr)
			all.Go(func() {
				for i := range 5000 {
					all.Go(func() {
						if _, err := c.Put(t.Context(), key(i), nil, node.LevelQuorum); err != nil && !isOverload(err) {
							if n := failed.Add(1); n == 1 {
								t.Errorf("stall after %v: %v", after, err)
							}
						}
					})
					if i%25 == 0 {
						time.Sleep(25 * perOp * clients / time.Duration(factor))
					}
				}
			})
		}
		all.Wait()
		if retried.Load() < stalledWrites {
			t.Errorf("got %d retries of %d stalled writes", retried.Load(), stalledWrites)
		}
	})
}

// A write with an unknown outcome passes the client's queue. The owner recognizes it only if it has the
// time of the first attempt.
func TestRetryDoesNotWaitInTheClient(t *testing.T) {
	const crowd, perOp = 1100, 300 * time.Millisecond // more than the client sends at once
	bubble(t, func(t *testing.T) {
		var issued atomic.Int64
		s := serve(t, timedStub{placedStub{&stub{do: func(_ context.Context, op node.Op) (node.Result, error) {
			switch {
			case string(op.Key) != "retried":
				time.Sleep(perOp)
			case !op.Retry:
				issued.Store(op.Issued)
				time.Sleep(perOp / 10)
				return node.Result{}, node.ErrUnknown
			case op.Age >= perOp/2 || op.Issued == 0 || op.Issued > issued.Load():
				t.Errorf("the retry has the age %v, and was issued at %d instead of %d", op.Age, op.Issued, issued.Load())
			}
			return node.Result{}, nil
		}}}}, rpc.ServerOptions{})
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

// The deadline is whatever the client chose, and the burst needs three quarters of it.
func TestBurstThatFitsItsDeadlineIsServed(t *testing.T) {
	for name, test := range map[string]struct {
		plain         bool // gRPC instead of the Go client
		clients, each int
		deadline      time.Duration
	}{
		"gRPC, short": {true, 1, 1000, 300 * time.Millisecond},
		"gRPC, 1 s":   {true, 1, 1000, time.Second},
		"gRPC, many":  {true, 5, testtier.Pick(400, 1000), 10 * time.Second},
		"Go":          {false, 1, 10_000, 5 * time.Second},
		"Go, short":   {false, 10, 1000, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			if !test.plain {
				testtier.FullOnly(t)
			}
			bubble(t, func(t *testing.T) {
				capacity := &doortest.Limited{PerOp: test.deadline * 3 / 4 / time.Duration(test.clients*test.each)}
				s := serve(t, placedStub{&stub{do: func(context.Context, node.Op) (node.Result, error) {
					time.Sleep(capacity.Enqueue(1))
					return node.Result{}, nil
				}}}, rpc.ServerOptions{})
				ctx := within(t, test.deadline)
				var all sync.WaitGroup
				var failed atomic.Int64
				for range test.clients {
					put := putter(t, s.addr, test.plain)
					for i := range test.each {
						all.Go(func() {
							if err := put(ctx, key(i)); err != nil && failed.Add(1) == 1 {
								t.Error(err)
							}
						})
					}
				}
				all.Wait()
				if n := failed.Load(); n > 0 {
					t.Errorf("%d of %d writes have failed", n, test.clients*test.each)
				}
			})
		})
	}
}

// More RPCs in flight make larger batches, so a server admits more of those whose deadlines allow the queueing.
func TestRPCsWithLongDeadlinesQueueLonger(t *testing.T) {
	meanLatency := func(deadline time.Duration) (mean time.Duration) {
		bubble(t, func(t *testing.T) {
			capacity := &doortest.Limited{PerOp: 2 * time.Millisecond}
			warm := time.Now().Add(time.Second)
			var sum, count atomic.Int64
			s := serve(t, placedStub{&stub{do: func(context.Context, node.Op) (node.Result, error) {
				took := capacity.Enqueue(1)
				if time.Now().After(warm) {
					sum.Add(int64(took))
					count.Add(1)
				}
				time.Sleep(took)
				return node.Result{}, nil
			}}}, rpc.ServerOptions{})
			put := putter(t, s.addr, true)
			var workers sync.WaitGroup
			for i := range 200 {
				workers.Go(func() {
					for range 5 {
						if err := put(within(t, deadline), key(i)); err != nil {
							t.Error(err)
						}
					}
				})
			}
			workers.Wait()
			mean = time.Duration(sum.Load() / count.Load())
		})
		return mean
	}
	const between = 150 * time.Millisecond
	if short, long := meanLatency(2*time.Second), meanLatency(5*time.Second); short > between || long < between {
		t.Errorf("admitted RPCs took %v with a deadline of 2 s, and %v with one of 5 s", short, long)
	}
}

// putter returns a function that writes through a new plain gRPC connection, or through a new Go client.
func putter(t *testing.T, addr string, plain bool) func(ctx context.Context, key []byte) error {
	t.Helper()
	if !plain {
		c := defaultClient(t, addr)
		return func(ctx context.Context, key []byte) error {
			_, err := c.Put(ctx, key, nil, node.LevelQuorum)
			return err
		}
	}
	conn, err := rpc.NewConn(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return func(ctx context.Context, key []byte) error {
		_, err := chordv1.NewKVServiceClient(conn).Put(ctx, &chordv1.PutRequest{Key: key})
		return err
	}
}

// A refusal must cost less than the work that it avoids. If the queue is full and the expected wait is too long, the
// server does not even wait for the request.
func TestFullQueueRefusesRPCsAtTheirHeaders(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, placedStub{&stub{}}, rpc.ServerOptions{MaxLoad: 8 << 20})
		admission := s.Internal(contract.InModule{}).Admission()
		defer doortest.Occupy(admission)()
		conn, err := rpc.NewConn(s.addr)
		if err != nil {
			t.Fatal(err)
		}
		var waiting sync.WaitGroup
		defer waiting.Wait()
		defer conn.Close()
		for i := range 60 { // their values take most of the memory for requests
			put := &chordv1.PutRequest{Key: key(i), Value: make([]byte, 100_000)}
			waiting.Go(func() { _, _ = chordv1.NewKVServiceClient(conn).Put(t.Context(), put) })
		}
		const timeout = 900 * time.Millisecond
		time.Sleep(timeout) // the queue has not moved for that long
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

// One attempt times out at a server that keeps responding. The client must keep sending that server its keys.
func TestBusyServerKeepsItsOperations(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		busy := r.all()[1]
		c, slow, quick := r.client(nil, r.all()...), busy.keyOf(0), busy.keyOf(1)
		put := func(key []byte) {
			if _, err := c.Put(t.Context(), key, nil, node.LevelQuorum); err != nil {
				t.Error(err)
			}
		}
		put(quick)
		r.set(func() {
			busy.received = nil
			busy.disturb = func(op fakeOp) misbehavior { return misbehavior{silent: string(op.Key) == string(slow)} }
		})
		var stuck sync.WaitGroup
		defer stuck.Wait()
		stuck.Go(func() { put(slow) })
		const writes = 30
		for range writes {
			time.Sleep(100 * time.Millisecond)
			put(quick)
		}
		got := look(r, func() []fakeOp { return slices.Clone(busy.received) })
		got = slices.DeleteFunc(got, func(op fakeOp) bool { return !op.direct || string(op.Key) != string(quick) })
		if len(got) != writes {
			t.Errorf("%d of %d writes went straight to the busy owner", len(got), writes)
		}
	})
}

// A response from long before the timeout does not show that the server is merely busy.
func TestServerThatHangsInABurstIsAvoided(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		hung := r.all()[1]
		c, slow := r.client(nil, r.all()...), hung.keyOf(0)
		put := func(key []byte) {
			if _, err := c.Put(t.Context(), key, nil, node.LevelQuorum); err != nil {
				t.Error(err)
			}
		}
		put(hung.keyOf(1))
		r.set(func() {
			hung.disturb = func(op fakeOp) misbehavior { return misbehavior{silent: string(op.Key) == string(slow)} }
		})
		var burst sync.WaitGroup
		burst.Go(func() { put(slow) })
		time.Sleep(time.Millisecond)
		put(hung.keyOf(1))
		r.set(func() { hung.disturb = func(fakeOp) misbehavior { return misbehavior{silent: true} } })
		burst.Wait()
		began := time.Now()
		put(hung.keyOf(2))
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the next write took %v", took)
		}
	})
}

// If a first attempt is not refused in time, it gets an unknown outcome, and comes back as one more retry.
func TestRetriesDoNotDelayRefusals(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, placedStub{&stub{}}, rpc.ServerOptions{})
		c := defaultClient(t, s.addr)
		defer doortest.Occupy(s.Internal(contract.InModule{}).Admission())()
		var all sync.WaitGroup
		defer all.Wait()
		for i := range 10 {
			all.Go(func() {
				_, _ = c.Do(t.Context(), node.Op{Kind: node.OpPut, Key: key(100 + i), Request: node.RequestID{1, byte(i)}, Retry: true, Age: time.Second})
			})
			all.Go(func() {
				if _, err := c.Put(t.Context(), key(i), nil, node.LevelQuorum); !isOverload(err) {
					t.Error(err)
				}
			})
			time.Sleep(300 * time.Millisecond)
		}
	})
}

// A burst of large values is several times the server's memory for requests, so most of it waits in sockets at first.
func TestBurstBeyondTheRequestMemoryIsRefusedInTime(t *testing.T) {
	const clients, writes = 8, 24
	bubble(t, func(t *testing.T) {
		s := serve(t, placedStub{&stub{}}, rpc.ServerOptions{MaxLoad: 7 << 20})
		defer doortest.Occupy(s.Internal(contract.InModule{}).Admission())()
		var all sync.WaitGroup
		defer all.Wait()
		value := make([]byte, 100<<10)
		for range clients {
			c := defaultClient(t, s.addr)
			for i := range writes {
				all.Go(func() {
					if _, err := c.Put(t.Context(), key(i), value, node.LevelQuorum); !isOverload(err) {
						t.Error(err)
					}
				})
			}
		}
	})
}
