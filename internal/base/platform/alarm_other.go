//go:build !linux && !darwin

package platform

import "time"

// AwaitAlarm sleeps. On Windows, Go's timers are high-resolution timers without a tolerable delay, so they are not
// coalesced. Where those are missing, the clock's tick delays a timer by at most 16 ms.
func AwaitAlarm(d time.Duration) error {
	time.Sleep(d)
	return nil
}
