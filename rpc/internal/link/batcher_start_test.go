package link

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// startCalls starts n calls of the given size. Their errors go to the returned channel.
func (g *batching) startCalls(ctx context.Context, until time.Time, pace Pace, n, bytes int) chan error {
	results := make(chan error, n)
	call := func(int) (*wire.OpCall, int) { return new(wire.OpCall), bytes }
	g.Start(ctx, until, pace, n, call, func(_ int, _ *wire.OpReply, err error) { results <- err })
	synctest.Wait()
	return results
}

// Gathered calls wait for a reply to the previous message, but not for long, and never delay an urgent call.
func TestStartGathersCalls(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		start := func(pace Pace, n, bytes int) { g.startCalls(t.Context(), time.Time{}, pace, n, bytes) }
		start(Gathered, 1, 1)
		s := <-g.streams
		read := func(when string, want int) (seqs []uint64) {
			t.Helper()
			synctest.Wait()
			select {
			case seqs = <-s.out:
			default:
			}
			if len(seqs) != want {
				t.Fatalf("%s: %d calls were sent, want %d", when, len(seqs), want)
			}
			synctest.Wait()
			return seqs
		}
		first := read("at first", 1)
		start(Gathered, 2, 1)
		start(Gathered, 3, 1)
		read("before the reply", 0)
		s.answer(first...)
		slow := read("after the reply", 5)

		start(Gathered, 1, 1)
		time.Sleep(maxHold)
		s.answer(read("after the longest wait", 1)...)
		synctest.Wait()
		start(Gathered, 1, 1)
		read("while only an earlier message has no reply", 1)

		start(Gathered, 1, 1)
		s.answer(slow...)
		read("after the reply to an earlier message", 0)
		start(AtOnce, 1, 1)
		read("with an urgent call", 2)
		start(Gathered, 1, maxGathered)
		read("with enough bytes", 1)
	})
}

// Start does not block if the peer does not read. Each call ends once, and says whether it may have been sent.
func TestStartEndsCalls(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(g *batching, cancel func())
		want error
	}{
		{"deadline", func(*batching, func()) {}, context.DeadlineExceeded},
		{"canceled", func(_ *batching, cancel func()) { cancel() }, context.Canceled},
		{"closed", func(g *batching, _ func()) { g.Close() }, wire.ErrClosed},
	} {
		t.Run(c.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				g := newBatching()
				defer g.Close()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				until := time.Now().Add(time.Second)
				sent := g.startCalls(ctx, until, AtOnce, 1, 1)
				queued := g.startCalls(ctx, until, AtOnce, 1, wire.MaxQueuedBytes)
				withoutRoom := g.startCalls(ctx, until, AtOnce, 1, 1)
				c.end(g, cancel)
				time.Sleep(time.Second + expiryInterval)
				synctest.Wait()
				for i, results := range []chan error{sent, queued, withoutRoom} {
					if len(results) != 1 {
						t.Fatalf("call %d has not ended", i)
					}
					if err := <-results; !errors.Is(err, c.want) || errors.Is(err, wire.ErrNotSent) != (i > 0) {
						t.Errorf("call %d: got %v", i, err)
					}
				}
			})
		})
	}
}
