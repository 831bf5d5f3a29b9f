package env

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
)

// countingTimers is a Runtime that counts its timers.
type countingTimers struct {
	*kv.Live
	timers atomic.Int32
}

func (r *countingTimers) AfterFunc(d time.Duration, f func()) (stop func()) {
	r.timers.Add(1)
	return r.Live.AfterFunc(d, f)
}

// A delayed function runs on time in whatever order it was added. One that is canceled does not run, and needs no timer
// of its own.
func TestDelay(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		rt := &countingTimers{Live: kv.NewLive()}
		defer rt.Close()
		e := &Env{Runtime: rt}
		for range 1000 {
			e.Cancel(e.Delay(time.Second, func() { t.Error("a canceled function has run") }))
			time.Sleep(time.Millisecond / 2)
		}
		if n := rt.timers.Load(); n != 1 {
			t.Errorf("%d timers were set, want 1", n)
		}
		began, ran := time.Now(), atomic.Int32{}
		delays := []time.Duration{3 * time.Second, time.Millisecond, 2 * time.Second, time.Millisecond, 0}
		for _, d := range delays {
			e.Delay(d, func() {
				ran.Add(1)
				if got := time.Since(began); got != d {
					t.Errorf("a function ran after %v, want %v", got, d)
				}
			})
		}
		time.Sleep(time.Minute)
		if int(ran.Load()) != len(delays) {
			t.Errorf("%d of %d functions have run", ran.Load(), len(delays))
		}
	})
}
