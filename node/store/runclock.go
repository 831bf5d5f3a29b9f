package store

import (
	"sync"
	"time"
)

const (
	// runTick is the time between two readings of a runClock that is in use.
	runTick = 50 * time.Millisecond
	// maxRunStep is the most that a runClock advances between two readings, however long the process was paused.
	maxRunStep = 2 * runTick
)

// runClock measures how long the process has been running. It leaves out the time in which the process was stopped by a
// signal, frozen with its virtual machine, or starved of CPU time. Measured with the system clock, an operation that
// spans such a pause looks the same as a slow operation.
//
// A timer reads the clock regularly, so a long gap between two readings shows that the process did not run. The timer
// runs only during measurements, so that an idle server does not wake up for it.
type runClock struct {
	mu      sync.Mutex
	read    time.Time     // by the system clock, at the last reading
	ran     time.Duration // the result of the last reading
	users   int           // measurements in progress
	timer   *time.Timer
	ticking bool
}

// start begins a measurement, and returns the current reading. The caller must call stop.
func (c *runClock) start() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users++
	switch {
	case c.timer == nil:
		c.timer = time.AfterFunc(runTick, c.tick)
	case !c.ticking:
		c.timer.Reset(runTick)
	}
	c.ticking = true
	return c.advance()
}

// stop ends a measurement, and returns the current reading.
func (c *runClock) stop() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.users--
	return c.advance()
}

// now returns the current reading. It is meaningful only during a measurement.
func (c *runClock) now() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.advance()
}

func (c *runClock) tick() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance()
	c.ticking = c.users > 0
	if c.ticking {
		c.timer.Reset(runTick)
	}
}

// advance takes a reading. The caller holds mu.
func (c *runClock) advance() time.Duration {
	now := time.Now()
	c.ran += min(now.Sub(c.read), maxRunStep)
	c.read = now
	return c.ran
}
