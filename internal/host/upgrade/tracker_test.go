package upgrade

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
)

// fakeRing is a ring as one server sees it.
type fakeRing struct {
	mu         sync.Mutex
	servers    map[string]*node.Hello // by address; nil if the server is down
	large      bool                   // another server surveys
	saved      State
	step       dataformat.Step
	redo       int    // searches of the store that will find a record of format 8
	oversized  string // why the store cannot return to format 8
	handshakes int
	surveys    int

	backoff time.Duration
}

func server(id byte, programs bool) *node.Hello {
	return &node.Hello{Process: node.Identity{Process: [16]byte{id}}, Member: true, Programs: programs, DataFormat: map[bool]int{true: 9}[programs]}
}

func (r *fakeRing) Greet(_ context.Context, addrs []string) (greetings []node.Greeting) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, addr := range addrs {
		g := node.Greeting{Asked: addr, Err: node.ErrUnreachable}
		if h := r.servers[addr]; h != nil {
			if h.DataFormat >= 8 {
				h.FormatStep = max(h.FormatStep, uint64(r.step))
			}
			g.Hello, g.Err = *h, nil
		}
		greetings = append(greetings, g)
	}
	r.handshakes += len(addrs)
	return greetings
}

func (r *fakeRing) Known() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.servers))[:min(len(r.servers), 1)]
}

func (r *fakeRing) Surveys() bool { return !r.large }

func (r *fakeRing) Backoff() time.Duration { return r.backoff }

func (r *fakeRing) Members(context.Context) ([]string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.surveys++
	return slices.Sorted(maps.Keys(r.servers)), nil
}

func (r *fakeRing) Changed(s State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.saved = s
}

func (r *fakeRing) Stepped(step dataformat.Step) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.step = step
	return nil
}

func (r *fakeRing) Drain(_ context.Context, format int) (bool, string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if format == 9 {
		return r.oversized == "", r.oversized
	}
	r.redo--
	return r.redo < 0, ""
}

func (*fakeRing) Limits() dataformat.Limits { return dataformat.Limits{} }

func (r *fakeRing) set(addr string, h *node.Hello) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.servers[addr] = h
}

func (r *fakeRing) remove(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.servers, addr)
}

// cost returns the number of handshakes and surveys during the next d.
func (r *fakeRing) cost(d time.Duration) (handshakes, surveys int) {
	r.mu.Lock()
	r.handshakes, r.surveys = 0, 0
	r.mu.Unlock()
	time.Sleep(d)
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.handshakes, r.surveys
}

// start runs a tracker from the saved state until stop is called or the test ends.
func (r *fakeRing) start(t *testing.T) (tracker *Tracker, stop func()) {
	tracker = New(r, r.saved, r.step)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { tracker.Run(ctx) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return tracker, stop
}

// after checks the tracker after some virtual time.
func after(t *testing.T, d time.Duration, tracker *Tracker, complete bool, outdated ...string) {
	t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if tracker.Complete() != complete {
		t.Fatalf("got %+v, want complete to be %v", tracker.state.Load(), complete)
	}
	for _, addr := range []string{"a", "b", "c"} {
		if tracker.Outdated(addr) != slices.Contains(outdated, addr) {
			t.Fatalf("got %+v, want the old servers %v", tracker.state.Load(), outdated)
		}
	}
}

// withRing runs a test in virtual time. The server at "a" is upgraded, and b is the server at "b".
func withRing(t *testing.T, b *node.Hello, test func(t *testing.T, r *fakeRing)) {
	raced.Bubble(t, func(t *testing.T) {
		test(t, &fakeRing{servers: map[string]*node.Hello{"a": server(1, true), "b": b}})
	})
}

func TestNewRing(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		tracker, stop := r.start(t)
		after(t, 0, tracker, true)
		if handshakes, surveys := r.cost(time.Hour); handshakes+surveys > 0 {
			t.Errorf("%d handshakes and %d surveys in an idle ring", handshakes, surveys)
		}
		r.set("b", nil)
		tracker.Hint("b")
		after(t, time.Minute, tracker, true)
		stop()
		tracker, _ = r.start(t)
		after(t, 0, tracker, true)
	})
}

// A founder that waits for the survey polls less often under overload, but still checks a new server at once.
func TestTrackerBacksOff(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		r.large, r.backoff = true, 9*time.Second
		tracker, _ := r.start(t)
		after(t, time.Second, tracker, false)
		if handshakes, _ := r.cost(time.Minute); handshakes != 6 {
			t.Errorf("got %d handshakes in a minute, want 6", handshakes)
		}
		r.set("c", server(3, false))
		tracker.Hint("c")
		after(t, 0, tracker, false, "c")
	})
}

func TestRollingUpgrade(t *testing.T) {
	withRing(t, server(2, false), func(t *testing.T, r *fakeRing) {
		tracker, stop := r.start(t)
		after(t, 0, tracker, false, "b")
		r.remove("b") // it is down, and the ring has dropped it
		after(t, 10*time.Minute, tracker, false, "b")
		stop()
		r.set("a", &node.Hello{Member: true, Programs: true, RingUpgraded: true})
		tracker, _ = r.start(t)
		tracker.Hint("a")
		after(t, 5*time.Second, tracker, false, "b")
		r.set("b", server(2, true))
		after(t, 2*time.Second, tracker, true)
	})
}

func TestOldServerMoves(t *testing.T) {
	withRing(t, server(2, false), func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		after(t, 0, tracker, false, "b")
		r.remove("b")
		r.set("c", server(2, true))
		tracker.Gossiped("c", server(2, true).Process.String(), true)
		after(t, time.Second, tracker, true)
	})
}

func TestOldServerJoinsAndLeaves(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		tracker.Gossiped("b", server(2, false).Process.String(), false) // stale
		after(t, time.Minute, tracker, true)
		c := server(3, false)
		r.set("c", c)
		tracker.Gossiped("c", c.Process.String(), false)
		after(t, 0, tracker, false, "c")
		r.remove("c")
		tracker.Left(c.Process.String())
		after(t, time.Second, tracker, true)

		r.set("c", &node.Hello{Process: c.Process}) // it was started again, and stays outside the ring
		tracker.Hint("c")
		after(t, time.Minute, tracker, true)
	})
}

func TestDowngradeWithoutGossip(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		tracker, _ := r.start(t)
		after(t, 0, tracker, true)
		r.set("b", nil)
		tracker.Hint("b")
		after(t, 5*time.Second, tracker, true)
		r.set("b", server(2, false))
		after(t, 2*time.Second, tracker, false, "b")
	})
}

func TestLostServerIsForgotten(t *testing.T) {
	for _, b := range []*node.Hello{nil, server(2, false)} {
		withRing(t, b, func(t *testing.T, r *fakeRing) {
			tracker, _ := r.start(t)
			synctest.Wait()
			r.set("b", nil)
			if time.Sleep(forgetAfter - time.Second); tracker.Complete() {
				t.Error("complete while a server that may be old is down")
			}
			after(t, time.Minute, tracker, true)
		})
	}
}

func TestJoinWhileServerIsDown(t *testing.T) {
	withRing(t, nil, func(t *testing.T, r *fakeRing) {
		r.servers["a"].RingUpgraded = true
		tracker, _ := r.start(t)
		after(t, 0, tracker, true)
	})
}

func TestCostInLargeRing(t *testing.T) {
	withRing(t, server(2, true), func(t *testing.T, r *fakeRing) {
		r.large = true
		addr := func(i int) string { return fmt.Sprint("server-", i) }
		for i := range 1000 {
			r.servers[addr(i)] = server(3, false)
		}
		tracker, _ := r.start(t)
		for i := range 1000 {
			tracker.Gossiped(addr(i), "", false)
		}
		after(t, time.Second, tracker, false)
		if handshakes, surveys := r.cost(100 * time.Second); handshakes > 101*maxRetries || surveys > 0 {
			t.Errorf("%d handshakes and %d surveys in 100 seconds", handshakes, surveys)
		}
		for i := range 1000 {
			r.set(addr(i), server(3, true))
		}
		after(t, time.Minute, tracker, false) // the survey is another server's job
		r.set("a", &node.Hello{Member: true, Programs: true, RingUpgraded: true})
		after(t, 2*time.Second, tracker, true)
	})
}
