package link

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/contract/progress"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/frames"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// attemptOf returns the context of an attempt that times out after a second.
func attemptOf(t *testing.T, caller context.Context) context.Context {
	timed, cancel := context.WithTimeout(caller, time.Second)
	t.Cleanup(cancel)
	return progress.Attempt(timed, caller, time.Time{})
}

// reportFor reports the progress of a message for some time.
func (g *batching) reportFor(d time.Duration, message uint64) {
	for range d / frames.ProgressInterval {
		time.Sleep(frames.ProgressInterval)
		g.progressed(message)
	}
}

// An attempt lives while its own bytes move, but never beyond its caller's deadline.
func TestProgressExtendsAttempts(t *testing.T) {
	type answer = func(int, *wire.OpReply, error)
	one := func(int) (*wire.OpCall, int) { return new(wire.OpCall), 1 }
	for method, call := range map[string]func(*testing.T, context.Context, *batching, answer){
		"Call": func(t *testing.T, ctx context.Context, g *batching, done answer) {
			reply, err := g.Call(attemptOf(t, ctx), new(wire.OpCall), 1)
			done(0, reply, err)
		},
		"CallUntil": func(t *testing.T, ctx context.Context, g *batching, done answer) {
			latest, _ := ctx.Deadline()
			reply, err := g.CallUntil(t.Context(), time.Now().Add(time.Second), latest, new(wire.OpCall), 1)
			done(0, reply, err)
		},
		"CallAll": func(t *testing.T, ctx context.Context, g *batching, done answer) {
			g.CallAll(attemptOf(t, ctx), []*wire.OpCall{{}}, []int{1}, done)
		},
		"Start": func(t *testing.T, ctx context.Context, g *batching, done answer) {
			g.Start(attemptOf(t, attemptOf(t, ctx)), time.Time{}, AtOnce, 1, one, done)
		},
	} {
		for name, c := range map[string]struct {
			message     uint64
			moves, want time.Duration
		}{
			"no progress":     {1, 0, time.Second},
			"own message":     {1, 5 * time.Second, 5*time.Second + progress.Grace},
			"replies":         {frames.AllMessages, 5 * time.Second, 5*time.Second + progress.Grace},
			"later message":   {2, 5 * time.Second, time.Second},
			"caller gives up": {1, 20 * time.Second, 10 * time.Second},
		} {
			raced.Bubble(t, func(t *testing.T) {
				g, began, ended := newBatching(), time.Now(), make(chan struct{})
				defer g.Close()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				go call(t, ctx, g, func(_ int, _ *wire.OpReply, err error) {
					defer close(ended)
					if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || (took-c.want).Abs() > expiryInterval {
						t.Errorf("%s, %s: got %v after %v, want a timeout after %v", method, name, err, took, c.want)
					}
				})
				<-(<-g.streams).out
				g.reportFor(c.moves, c.message)
				<-ended
			})
		}
	}
}

// The calls to a peer that is slow but makes progress take bounded memory.
func TestOverdueCallsAreBounded(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const calls, size = 100, 1 << 20
		g := newBatching()
		defer g.Close()
		failed := g.start(attemptOf(t, t.Context()), calls, size)
		g.reportFor(5*time.Second, 1)
		if got, want := calls-len(failed), 1+(wire.MaxQueuedBytes+maxOverdueBytes)/size; got != want {
			t.Errorf("%d calls are pending, want %d", got, want)
		}
	})
}

// lateBy is a lateness.Signal with a constant grace.
type lateBy struct {
	lateness.Unmeasured
	grace time.Duration
}

func (l lateBy) Grace(string) time.Duration { return l.grace }

// A program that runs late may not have read a reply that has arrived in time.
func TestLatenessExtendsAttempts(t *testing.T) {
	const timeout, latest = time.Second, 5 * time.Second
	for grace, want := range map[time.Duration]time.Duration{0: timeout, time.Second: timeout + time.Second, time.Minute: latest} {
		raced.Bubble(t, func(t *testing.T) {
			g, began := newBatching(), time.Now()
			defer g.Close()
			g.liveness.lateness = lateBy{grace: grace}
			_, err := g.CallUntil(t.Context(), began.Add(timeout), began.Add(latest), new(wire.OpCall), 1)
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || (took-want).Abs() > expiryInterval {
				t.Errorf("with a grace of %v: got %v after %v, want a timeout after %v", grace, err, took, want)
			}
		})
	}
}

// The sender of a program that runs late may not have emptied the queue yet, although the peer is ready.
func TestLatenessExtendsTheWaitForRoom(t *testing.T) {
	const timeout, latest = time.Second, 5 * time.Second
	for grace, want := range map[time.Duration]time.Duration{0: timeout, time.Second: timeout + time.Second, time.Minute: latest} {
		raced.Bubble(t, func(t *testing.T) {
			g := newBatching()
			defer g.Close()
			g.liveness.lateness = lateBy{grace: grace}
			g.start(t.Context(), 1, 1)
			<-g.streams // which does not read
			g.start(t.Context(), wire.MaxQueuedBytes>>20, 1<<20)
			began := time.Now()
			_, err := g.CallUntil(t.Context(), began.Add(timeout), began.Add(latest), new(wire.OpCall), 1<<20)
			if took := time.Since(began); !errors.Is(err, wire.ErrNotSent) || (took-want).Abs() > expiryInterval {
				t.Errorf("with a grace of %v: got %v after %v, want a timeout after %v", grace, err, took, want)
			}
		})
	}
}

// Five calls have a message each. One is never answered, and the others are answered one at a time.
func TestOnlyRepliesToEarlierCallsExtendAnAttempt(t *testing.T) {
	const timeout, interval, calls = 2 * time.Second, 800 * time.Millisecond, 5
	for _, test := range []struct {
		kind         node.Kind
		unanswered   uint64
		latest, want time.Duration
	}{
		{node.OpGet, calls, time.Minute, timeout},
		{node.OpPut, 1, time.Minute, timeout},
		{node.OpPut, 3, time.Minute, 2*interval + timeout/2},
		{node.OpPut, calls, time.Minute, 4*interval + timeout/2},
		{node.OpPut, calls, 4200 * time.Millisecond, (4*interval + 4200*time.Millisecond) / 2},
		{node.OpPut, 3, 3 * time.Second, (2*interval + 3*time.Second) / 2},
	} {
		raced.Bubble(t, func(t *testing.T) {
			g, began := newBatching(), time.Now()
			defer g.Close()
			var s *fakeStream
			ended := make(chan time.Duration, 1)
			for seq := uint64(1); seq <= calls; seq++ {
				go func() {
					_, err := g.CallUntil(t.Context(), began.Add(timeout), began.Add(test.latest), &wire.OpCall{Op: node.Op{Kind: test.kind}}, 1)
					if seq == test.unanswered && errors.Is(err, context.DeadlineExceeded) {
						ended <- time.Since(began)
					}
				}()
				if s == nil {
					s = <-g.streams
				}
				<-s.out
			}
			for seq := uint64(1); seq <= calls; seq++ {
				if seq != test.unanswered {
					time.Sleep(interval)
					s.answer(seq)
				}
			}
			if took := <-ended; (took - test.want).Abs() > 2*expiryInterval {
				t.Errorf("call %d timed out after %v, want %v", test.unanswered, took, test.want)
			}
		})
	}
}
