package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/self"
)

// Each stream may use half of what the client's other streams have left. A stuck stream therefore does not block the
// others, and all streams together hold at most twice the limit of one.
func TestWindowsOfAClient(t *testing.T) {
	all := accounts{load: newLoad(maxLoad)}
	open := func(name string) *window {
		b, end, err := all.open(&access.Grant{Role: access.Client, Name: name, All: access.WriteAll}, forCalls)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(end)
		return newWindow(b)
	}
	// fill returns how many calls find room in a window.
	fill := func(w *window, bytes int) (n int) {
		for w.mu.Lock(); !w.full(1, bytes); n++ {
			w.use(1, bytes)
		}
		w.mu.Unlock()
		return n
	}
	var got []int
	for range 3 {
		got = append(got, fill(open("web"), 0))
	}
	if want := fmt.Sprint([]int{maxOpenCalls, maxOpenCalls / 2, maxOpenCalls / 4}); fmt.Sprint(got) != want {
		t.Errorf("the streams of a client have room for %v calls, want %v", got, want)
	}
	if n := fill(open("shop"), 0); n != maxOpenCalls {
		t.Errorf("another client has room for %d calls", n)
	}
	if n := fill(newWindow(newBudget(nil)), 1<<20); n != maxOpenBytes>>20 {
		t.Errorf("a process has room for %d MiB beside them", n)
	}
}

// The calls of all clients together stay within the load limit. Waiting calls proceed as others finish, calls that
// overflow the queue are refused, and calls from servers never wait.
func TestLoad(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		const capacity, clients = 8, 100 // MiB
		all := accounts{load: newLoad(capacity << 20)}
		var held, most, served atomic.Int64
		for range clients {
			b, end, err := all.open(&gate.Anybody, forCalls)
			if err != nil {
				t.Fatal(err)
			}
			defer end()
			go func() {
				for w := newWindow(b); ; time.Sleep(time.Millisecond) {
					a := w.enter(t.Context(), 1, 1<<20)
					most.Store(max(most.Load(), held.Add(1)))
					time.Sleep(time.Millisecond)
					held.Add(-1)
					w.leave(a, 1, 1<<20)
					if served.Add(1) > 10*clients {
						return
					}
				}
			}()
		}
		time.Sleep(time.Second)
		if got := served.Load(); most.Load() != capacity || got < 10*clients {
			t.Errorf("%d calls were answered, %d MiB at a time", got, most.Load())
		}
		newWindow(newBudget(all.load)).enter(t.Context(), 1, capacity<<20)
		refused := 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for range 2 * capacity {
			go func() {
				if err := all.load.enter(ctx, 1<<20); errors.Is(err, access.ErrCrowded) {
					refused++
				}
			}()
			synctest.Wait()
		}
		if refused != capacity {
			t.Errorf("%d single calls were refused, want %d", refused, capacity)
		}
		newWindow(newBudget(nil)).enter(t.Context(), 1, capacity<<20)
		time.Sleep(2 * time.Second)
	})
}

// A full window waits until calls of the same client finish on any stream, or until its own stream ends.
func TestWindowWaits(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		b := newBudget(nil)
		one, two := newWindow(b), newWindow(b)
		one.enter(t.Context(), maxOpenCalls, 0)
		two.enter(t.Context(), maxOpenCalls/2, 0)
		entered := make(chan admission, 1)
		go func() { entered <- two.enter(t.Context(), 1, 0) }()
		synctest.Wait()
		if len(entered) != 0 {
			t.Fatal("there was room")
		}
		one.leave(admitCall, 2, 0)
		if a := <-entered; a != admitCall {
			t.Errorf("got %v", a)
		}
		go func() { entered <- one.enter(t.Context(), maxOpenCalls, 0) }()
		synctest.Wait()
		go one.close()
		if a := <-entered; a != refuseCall {
			t.Errorf("when its stream ends: got %v", a)
		}
		one.leave(refuseCall, maxOpenCalls, 0)
		one.leave(admitCall, maxOpenCalls-2, 0)
	})
}

// One client cannot use up all of a server's watches.
func TestWatchesOfAClient(t *testing.T) {
	var all accounts
	web := &access.Grant{Role: access.Client, Name: "web", All: access.ReadAll}
	for kind, most := range map[streamKind]int{forWatch: maxServedWatches / 2, forPrefix: 16} {
		var ends []func()
		for range most {
			_, end, err := all.open(web, kind)
			if err != nil {
				t.Fatal(err)
			}
			ends = append(ends, end)
		}
		if _, _, err := all.open(web, kind); !errors.Is(err, node.ErrTooManyWatches) {
			t.Errorf("one more than %d: %v", most, err)
		}
		if _, _, err := all.open(&access.Grant{Role: access.Client, Name: "shop", All: access.ReadAll}, kind); err != nil {
			t.Errorf("another client: %v", err)
		}
		ends[0]()
		if _, _, err := all.open(web, kind); err != nil {
			t.Errorf("after one has ended: %v", err)
		}
	}
}

// A watch beyond the server's limit is refused immediately. The limit follows from the memory.
func TestTooManyServedWatches(t *testing.T) {
	for memory, want := range map[int]int{256 << 20: 12_072, 1 << 30: maxServedWatches, 0: maxServedWatches} {
		s := NewServer(&self.Local{Config: node.DefaultConfig()}, nil, ServerOptions{MaxLoad: memory / 32})
		for i := range want {
			if err := s.watches.open(); err != nil {
				t.Fatalf("watch %d with %d MiB: %v", i, memory>>20, err)
			}
		}
		if err := s.watch(nil, nil); !errors.Is(err, node.ErrTooManyWatches) {
			t.Errorf("with %d MiB: got %v, want that there are too many", memory>>20, err)
		}
	}
}

// Forwarded watches count for their memory, and one account leaves half of them to the others.
func TestForwardedWatchesAreShared(t *testing.T) {
	for _, test := range []struct{ load, each, local int }{{8 << 20, 1509, 6036}, {maxLoad, 5000, 40_000}} {
		l := newWatchLimits(int64(test.load))
		var end func()
		fill := func(by *access.Grant) (n int) {
			for ; l.open() == nil; n++ {
				ended, err := l.forward(by)
				if err != nil {
					l.close()
					break
				}
				end = ended
			}
			return n
		}
		named := func(name string) *access.Grant {
			return &access.Grant{Role: access.Client, Name: name, All: access.ReadAll}
		}
		if web, shop, third := fill(named("web")), fill(named("shop")), fill(named("third")); web != test.each || shop != test.each || third != 0 {
			t.Errorf("three accounts have %d, %d and %d forwarded watches, want %d for the first two", web, shop, third, test.each)
		}
		end()
		l.close()
		if n := fill(named("shop")); n != 1 {
			t.Errorf("after one has ended, there is room for %d", n)
		}
		local := 0
		for l.open() == nil {
			local++
		}
		if local != test.local {
			t.Errorf("there is room for %d other watches, want %d", local, test.local)
		}
		l = newWatchLimits(int64(test.load))
		if n := fill(&gate.Anybody); n != 2*test.each {
			t.Errorf("the clients of a plaintext ring have %d forwarded watches, want %d", n, 2*test.each)
		}
	}
}
