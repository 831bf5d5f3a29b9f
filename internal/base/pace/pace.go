// Package pace provides the waits and signals of background work.
package pace

import (
	"context"
	"time"
)

// Pause waits for d, for a signal on wake, or until ctx ends. wake may be nil. Pause reports whether ctx is still active.
func Pause(ctx context.Context, d time.Duration, wake <-chan struct{}) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Sleep waits for d, or until ctx ends. It returns the error of ctx if that has ended.
func Sleep(ctx context.Context, d time.Duration) error {
	if d > 0 {
		Pause(ctx, d, nil)
	}
	return ctx.Err()
}

// Every yields at the ticks of a time.Ticker, until ctx ends.
func Every(ctx context.Context, interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for more := true; more; more = yield() {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
	}
}

// Wake sends a signal on a channel with a capacity of one, unless one is already pending.
func Wake(signals chan<- struct{}) {
	select {
	case signals <- struct{}{}:
	default:
	}
}

// PauseFactor is the usual ratio of the pause after a step of background work to the duration of that step.
const PauseFactor = 3
