package store

import (
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// pause lets time pass as it does for a stopped process, in which no timer fires.
func (c *runClock) pause(d time.Duration) {
	c.mu.Lock()
	c.timer.Stop()
	c.mu.Unlock()
	time.Sleep(d)
}

// A pause of the process during a sync does not make the disk count as slow, whether the health check, the timer or the
// sync is the first to run afterward. A sync that still hangs after the pause does.
func TestPauseIsNotASlowSync(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var s syncs
		for range 10 {
			for _, first := range []func(){func() { s.slow() }, s.clock.tick, func() {}} {
				_ = s.time(func() error {
					s.clock.pause(time.Minute)
					first()
					return nil
				})
				s.clock.tick()
				if took := s.slow(); took > 0 {
					t.Fatalf("after a pause, syncs are said to take %v", took)
				}
			}
		}
		_ = s.time(func() error {
			s.clock.pause(time.Minute)
			s.clock.tick()
			time.Sleep(3 * time.Second)
			return nil
		})
		if got, want := s.slow(), 3*time.Second+maxRunStep; got != want {
			t.Errorf("a sync that hangs for 3s after a pause: got a latency of %v, want %v", got, want)
		}
	})
}
