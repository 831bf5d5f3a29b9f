package link

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// fakeStream is a batchStream that a test controls.
type fakeStream struct {
	ctx context.Context
	out chan []uint64        // sequence numbers of each message; unbuffered, so a send blocks until the test reads
	in  chan []*wire.OpReply // replies to deliver
	end chan error           // ends the stream
}

func (s *fakeStream) send(calls []*wire.OpCall) error {
	select {
	case s.out <- seqsOf(calls):
		return nil
	case <-s.ctx.Done():
		return io.EOF
	}
}

// trySend succeeds only if the test is already waiting for a message.
func (s *fakeStream) trySend(calls []*wire.OpCall) bool {
	select {
	case s.out <- seqsOf(calls):
		return true
	default:
		return false
	}
}

func seqsOf(calls []*wire.OpCall) []uint64 {
	seqs := make([]uint64, len(calls))
	for i, c := range calls {
		seqs[i] = c.Seq
	}
	return seqs
}

func (s *fakeStream) server() *Hosted { return nil }

func (s *fakeStream) framesConn() *countedConn { return nil }

func (s *fakeStream) recv() ([]*wire.OpReply, error) {
	select {
	case replies := <-s.in:
		return replies, nil
	case err := <-s.end:
		return nil, err
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func (s *fakeStream) answer(seqs ...uint64) {
	replies := make([]*wire.OpReply, len(seqs))
	for i, seq := range seqs {
		replies[i] = &wire.OpReply{Header: wire.Header{Seq: seq}}
	}
	select {
	case s.in <- replies:
	case <-s.ctx.Done():
	}
}

// batching is a batcher that passes its streams to the test.
type batching struct {
	*KVBatcher
	streams chan *fakeStream
}

func newBatching() *batching {
	g := &batching{streams: make(chan *fakeStream, 10)}
	g.KVBatcher = newBatcher("peer", &liveness{lateness: lateness.Unmeasured{}}, func(ctx context.Context) (batchStream[*wire.OpCall, *wire.OpReply], error) {
		s := &fakeStream{ctx: ctx, out: make(chan []uint64), in: make(chan []*wire.OpReply), end: make(chan error)}
		g.streams <- s
		return s, nil
	})
	return g
}

// start makes n calls of the given size. Their errors go to the returned channel.
func (g *batching) start(ctx context.Context, n, bytes int) chan error {
	results := make(chan error, n)
	for range n {
		go func() {
			_, err := g.Call(ctx, new(wire.OpCall), bytes)
			results <- err
		}()
	}
	synctest.Wait()
	return results
}

func TestGatherFillsMessages(t *testing.T) {
	for _, c := range []struct {
		name         string
		calls, bytes int
		want         []int // calls in each message, after a first one with a single call
	}{
		{"small", 999, 10, []int{999}},
		{"many", 2500, 10, []int{1000, 1000, 500}},
		{"large", 7, 300 << 10, []int{3, 3, 1}},
		{"huge", 3, 3 << 20, []int{1, 1, 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				g := newBatching()
				defer g.Close()
				first := g.start(t.Context(), 1, 1)
				s := <-g.streams
				rest := g.start(t.Context(), c.calls, c.bytes) // while the first message is in flight
				s.answer(<-s.out...)
				for i, want := range c.want {
					seqs := <-s.out
					if len(seqs) != want {
						t.Errorf("message %d: got %d calls, want %d", i, len(seqs), want)
					}
					s.answer(seqs...)
				}
				for _, err := range []error{<-first, drain(rest, c.calls)} {
					if err != nil {
						t.Error(err)
					}
				}
			})
		})
	}
}

// Each call of a CallAll is delivered as soon as its reply arrives, without waiting for the others.
func TestGatherTellsAtOnce(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ended := make(chan int, 3)
		go g.CallAll(ctx, []*wire.OpCall{{}, {}, {}}, []int{1, 1, 1}, func(i int, _ *wire.OpReply, err error) {
			if late := errors.Is(err, context.DeadlineExceeded); late != (i == 0) {
				t.Errorf("call %d: %v", i, err)
			}
			ended <- i
		})
		s := <-g.streams
		seqs := <-s.out
		for _, i := range []int{2, 1} {
			s.answer(seqs[i])
			synctest.Wait()
			select {
			case got := <-ended:
				if got != i {
					t.Errorf("call %d has ended, want %d", got, i)
				}
			default:
				t.Errorf("call %d waits for the others", i)
			}
		}
		if got := <-ended; got != 0 {
			t.Errorf("call %d has ended again", got)
		}
	})
}

func drain(results chan error, n int) error {
	var errs []error
	for range n {
		errs = append(errs, <-results)
	}
	return errors.Join(errs...)
}

// While enough calls are in flight, new calls are held and sent together. They are sent when as many are queued as are
// in flight, when replies reduce the calls in flight, or when maxHold has passed.
func TestGatherHoldsCallsOfABusyStream(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		calls := func(n int) { g.start(t.Context(), n, 10) }
		calls(1)
		s := <-g.streams
		var sent []uint64
		read := func(what string, want int) {
			t.Helper()
			synctest.Wait()
			select {
			case seqs := <-s.out:
				sent = append(sent, seqs...)
				if len(seqs) != want {
					t.Errorf("%s: got a message of %d calls, want %d", what, len(seqs), want)
				}
			default:
				if want > 0 {
					t.Errorf("%s: got no message, want one of %d calls", what, want)
				}
			}
		}
		read("the first call", 1)
		for range promptCalls - 1 {
			calls(1)
			read("while few are on their way", 1)
		}
		calls(2)
		read("while many are on their way", 0)
		began := time.Now()
		time.Sleep(maxHold)
		read("after the longest wait", 2)
		if waited := time.Since(began); waited != maxHold {
			t.Errorf("it waited %v", waited)
		}
		calls(len(sent) - 1)
		read("one fewer than on their way", 0)
		calls(1)
		read("as many as on their way", len(sent))
		calls(1)
		read("one call", 0)
		s.answer(sent...)
		read("after all were answered", 1)
		time.Sleep(time.Hour) // a leftover timer must not send an empty message
		read("nothing", 0)
	})
}

// A call ends with its context, even if the stream stays open. A reply that arrives later is dropped.
func TestGatherForgetsLateCalls(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late := g.start(ctx, 1, 1)
		s := <-g.streams
		seqs := <-s.out
		began := time.Now()
		if err := <-late; !errors.Is(err, node.ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, wire.ErrNotSent) {
			t.Errorf("sent: got %v", err)
		}
		if got := time.Since(began); got != time.Second {
			t.Errorf("it took %v, want 1s", got)
		}
		if len(g.sent) != 0 {
			t.Errorf("%d calls are remembered, want none", len(g.sent))
		}
		s.answer(seqs...)
		next := g.start(t.Context(), 1, 1)
		s.answer(seqs...) // once more
		s.answer(<-s.out...)
		if err := <-next; err != nil {
			t.Errorf("next: %v", err)
		}
	})
}

// A call with a deadline ends soon after it. Even if the reply arrives at the same moment, each call ends exactly once,
// with its own reply or an error. No timer runs while no call has a deadline.
func TestGatherEndsCallsInTime(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		var s *fakeStream
		answered := 0
		for range 50 {
			const calls = 100
			began, results := time.Now(), make(chan error, calls)
			for i := range calls {
				go func() {
					call := new(wire.OpCall)
					reply, err := g.CallUntil(t.Context(), began.Add(time.Duration(i%2+1)*expiryInterval), time.Time{}, call, 1)
					switch {
					case err != nil && (!errors.Is(err, node.ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded)):
						t.Errorf("late: got %v", err)
					case err == nil && reply.Seq != call.Seq:
						t.Errorf("got the reply to call %d, want %d", reply.Seq, call.Seq)
					}
					results <- err
				}()
			}
			if s == nil {
				s = <-g.streams
			}
			var seqs []uint64
			for len(seqs) < calls {
				seqs = append(seqs, <-s.out...)
			}
			time.Sleep(time.Until(began.Add(expiryInterval)))
			s.answer(seqs...)
			for range calls {
				if <-results == nil {
					answered++
				}
			}
			if took := time.Since(began); took != expiryInterval {
				t.Fatalf("answered after %v", took)
			}
			time.Sleep(time.Second)
			if synctest.Wait(); g.timed || len(g.sent) > 0 {
				t.Fatalf("%d calls are remembered, somebody looks for late ones: %v", len(g.sent), g.timed)
			}
		}
		t.Logf("%d of the calls were answered", answered)
		stuck := g.start(t.Context(), 1, 1) // which the peer does not read
		began := time.Now()
		_, err := g.CallUntil(t.Context(), began.Add(time.Second), time.Time{}, new(wire.OpCall), 1)
		if took := time.Since(began); !errors.Is(err, wire.ErrNotSent) || !errors.Is(err, context.DeadlineExceeded) || took > time.Second+expiryInterval {
			t.Errorf("not sent: got %v after %v", err, took)
		}
		s.answer(<-s.out...)
		if err := <-stuck; err != nil {
			t.Error(err)
		}
	})
}

// If the peer does not read, the queue stays bounded. Calls that find no room wait until their deadlines. Unsent calls
// fail with ErrNotSent, and an abandoned call is never sent later.
func TestGatherPushesBack(t *testing.T) {
	for _, c := range []struct {
		name         string
		bytes, queue int
	}{
		{"calls", 10, maxQueuedCalls},
		{"bytes", 1 << 20, wire.MaxQueuedBytes >> 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				g := newBatching()
				defer g.Close()
				first := g.start(t.Context(), 1, 1)
				s := <-g.streams // which does not read
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				stuck := g.start(ctx, c.queue+100, c.bytes)
				if got := len(g.queue); got != c.queue {
					t.Errorf("%d calls are queued, want %d", got, c.queue)
				}
				for range c.queue + 100 {
					if err := <-stuck; !errors.Is(err, wire.ErrNotSent) || !errors.Is(err, context.DeadlineExceeded) {
						t.Fatalf("got %v, want not sent", err)
					}
				}
				waiting := g.start(t.Context(), 1, c.bytes)
				s.answer(<-s.out...)
				seqs := <-s.out
				if len(seqs) != 1 {
					t.Errorf("%d calls were sent after the peer came back, want 1", len(seqs))
				}
				s.answer(seqs...)
				if err := errors.Join(<-first, <-waiting); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// When a stream ends, the errors distinguish sent calls from unsent ones, and the next call opens a new stream.
func TestGatherStreamEnds(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		sent := g.start(t.Context(), 1, 1)
		s := <-g.streams
		seqs := <-s.out
		blocked := g.start(t.Context(), 1, 1) // the sender is blocked on this call, so it may have been sent
		waiting := g.start(t.Context(), 3, 1)
		s.end <- io.EOF
		for _, err := range []error{<-sent, <-blocked} {
			if !errors.Is(err, node.ErrUnreachable) || errors.Is(err, wire.ErrNotSent) || !wire.MaybeApplied(err) {
				t.Errorf("sent: got %v", err)
			}
		}
		for range 3 {
			if err := <-waiting; !errors.Is(err, node.ErrUnreachable) || !errors.Is(err, wire.ErrNotSent) || wire.MaybeApplied(err) {
				t.Errorf("waiting: got %v", err)
			}
		}
		again := g.start(t.Context(), 1, 1)
		s = <-g.streams
		next := <-s.out
		if next[0] <= seqs[0] {
			t.Errorf("sequence number %d was used again", next[0])
		}
		s.answer(next...)
		if err := <-again; err != nil {
			t.Error(err)
		}
	})
}

// An oversized message ends the stream for all calls, although most of them were not the cause. No call fails as
// invalid, the calls that were sent may have been applied, and the peer does not count as dead.
func TestGatherTooLongAMessage(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		sent := g.start(t.Context(), 1, 1)
		s := <-g.streams
		<-s.out
		blocked := g.start(t.Context(), 1, 1) // taken by the sender
		waiting := g.start(t.Context(), 1, 1)
		s.end <- status.Error(codes.ResourceExhausted, "grpc: received message larger than max (9 vs. 8)")
		for name, c := range map[string]struct {
			err   error
			maybe bool
		}{"sent": {<-sent, true}, "blocked": {<-blocked, true}, "waiting": {<-waiting, false}} {
			if wire.MaybeApplied(c.err) != c.maybe || errors.Is(c.err, node.ErrInvalid) || errors.Is(c.err, node.ErrUnreachable) {
				t.Errorf("%s: got %v, maybe applied: %v, want %v", name, c.err, wire.MaybeApplied(c.err), c.maybe)
			}
		}
	})
}

// While streams keep breaking and contexts keep ending, every call ends exactly once, with its own reply or an error.
func TestGatherUnderStress(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		var peers sync.WaitGroup
		g.KVBatcher.open = func(ctx context.Context) (batchStream[*wire.OpCall, *wire.OpReply], error) {
			s := &fakeStream{ctx: ctx, out: make(chan []uint64), in: make(chan []*wire.OpReply), end: make(chan error)}
			peers.Go(func() {
				for n := range 20 {
					select {
					case seqs := <-s.out:
						time.Sleep(time.Millisecond)
						if n%2 == 0 {
							peers.Go(func() { s.answer(seqs...) })
							continue
						}
						s.answer(seqs[:len(seqs)/2]...)
					case <-ctx.Done():
						return
					}
				}
				select {
				case s.end <- errors.New("broken"):
				case <-ctx.Done():
				}
			})
			return s, nil
		}
		var wg sync.WaitGroup
		var mu sync.Mutex
		answered := 0
		for i := range 50 {
			wg.Go(func() {
				for n := range 40 {
					ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+(i+n)%5)*time.Millisecond)
					call := new(wire.OpCall)
					reply, err := g.Call(ctx, call, 10)
					cancel()
					if err == nil {
						if reply.Seq != call.Seq {
							t.Errorf("got the reply to call %d, want %d", reply.Seq, call.Seq)
						}
						mu.Lock()
						answered++
						mu.Unlock()
					}
				}
			})
		}
		wg.Wait()
		g.Close()
		peers.Wait()
		if len(g.sent) != 0 || answered == 0 {
			t.Errorf("%d calls are still remembered, %d were answered", len(g.sent), answered)
		}
	})
}
