package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

// startHost adds a running host to an empty world.
func startHost(t *testing.T, w *sim.World) *sim.Host {
	h := w.AddHost()
	if err := w.Exec(func() { _ = h.Join() }); err != nil {
		t.Fatal(err)
	}
	return h
}

// TestLivelock: a timer that keeps restarting itself without a delay fails the run instead of hanging it.
func TestLivelock(t *testing.T) {
	w, err := sim.New(sim.DefaultOptions())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close() // it returns the livelock again
	h := startHost(t, w)
	var again func()
	again = func() { h.Runtime().AfterFunc(0, again) }
	again()
	if err := w.RunFor(time.Second); err == nil || !strings.Contains(err.Error(), "livelock") {
		t.Errorf("got %v, want a livelock", err)
	}
}

// TestFastClockReachesDeadline: timers of a fast clock fire early, so code that waits for the remaining time ends up
// waiting for one nanosecond. That wait must end too.
func TestFastClockReachesDeadline(t *testing.T) {
	w := newWorld(t, sim.DefaultOptions())
	h := startHost(t, w)
	h.SetClock(0, 0.0001)
	rt := h.Runtime()
	deadline, reached := w.Now()+time.Second, false
	var wait func()
	wait = func() {
		reached = w.Now() >= deadline
		if !reached {
			rt.AfterFunc(deadline-w.Now(), wait)
		}
	}
	wait()
	if err := w.RunFor(2 * time.Second); err != nil || !reached {
		t.Errorf("got %v, deadline reached: %v", err, reached)
	}
}
