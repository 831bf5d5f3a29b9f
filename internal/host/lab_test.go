package host

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// startLab starts a ring that can be taken apart, of processes that wait for nobody who has gone.
func startLab(t *testing.T, n int, change ...func(*Config)) *Lab {
	t.Helper()
	cfg := inMemory()
	cfg.Grace = 0
	for _, f := range change {
		f(&cfg)
	}
	stop, end := context.WithCancel(context.Background())
	l, err := StartLab(stop, n, func(int) Config { return cfg }, Options{})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- l.Run(stop, context.Background()) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Errorf("stop: %v", err)
		}
		if _, _, err := l.Start(); err == nil {
			t.Error("a process was started after the end")
		}
	})
	return l
}

// whole waits until so many processes run, and all their replicas agree.
func whole(t *testing.T, l *Lab, n int) {
	t.Helper()
	eventually(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if got := len(l.addrs()); got != n {
			return fmt.Errorf("%d processes run, want %d", got, n)
		}
		for _, s := range l.members {
			if s == nil {
				continue
			}
			if r := s.readiness(t.Context(), true); !r.OK() {
				return fmt.Errorf("%s: %+v", s.local.Addr, r)
			}
		}
		return nil
	})
}

// A killed process is missed, but no key is: copies are made at once. New processes take their shares.
func TestLab(t *testing.T) { memnet.Bubble(t, testLab) }

func testLab(t *testing.T) {
	l := startLab(t, 5)
	const keys = 100
	c := client(t, l.Ring[0].local.Addr)
	for i := range keys {
		if _, err := c.Put(t.Context(), fmt.Append(nil, "key-", i), []byte("value"), node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range l.Ring[1:testtier.Pick(2, 4)] { // the full tier replaces as many servers as a key has replicas
		if err := l.Kill(p.local.Identity.String()); err != nil {
			t.Fatal(err)
		}
		for i := range keys {
			if r, err := c.Get(t.Context(), fmt.Append(nil, "key-", i), node.LevelQuorum); err != nil || !r.Found {
				t.Errorf("after %s was killed: key %d: found %v, %v", p.local.Addr, i, r.Found, err)
			}
		}
		whole(t, l, 4)
		if err := l.Kill(p.local.Identity.String()); !errors.Is(err, ErrNoSuchProcess) {
			t.Errorf("killed twice: %v", err)
		}
		if _, _, err := l.Start(); err != nil {
			t.Fatal(err)
		}
		whole(t, l, 5)
	}
}

// The last process stays, also when several pages kill at the same time.
func TestLabKeepsOne(t *testing.T) { memnet.Bubble(t, testLabKeepsOne) }

func testLabKeepsOne(t *testing.T) {
	l := startLab(t, 3)
	whole(t, l, 3)
	refused := make(chan error, len(l.Ring))
	for _, p := range l.Ring {
		go func() { refused <- l.Kill(p.local.Identity.String()) }()
	}
	var last int
	for range l.Ring {
		if err := <-refused; errors.Is(err, ErrLastProcess) {
			last++
		} else if err != nil {
			t.Error(err)
		}
	}
	if last != 1 {
		t.Errorf("%d processes were the last one", last)
	}
}
