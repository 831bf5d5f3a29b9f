package platform

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// AwaitAlarm uses a timer with NOTE_CRITICAL, which macOS treats like those of real-time threads even in a background
// process. See kqueue(2), and timer_compute_leeway in xnu.
func AwaitAlarm(d time.Duration) error {
	queue, err := unix.Kqueue() // a child process does not inherit it
	if err != nil {
		return fmt.Errorf("create an alarm: %w", err)
	}
	defer unix.Close(queue)
	events := []unix.Kevent_t{{
		Filter: unix.EVFILT_TIMER, Flags: unix.EV_ADD | unix.EV_ONESHOT,
		Fflags: unix.NOTE_NSECONDS | unix.NOTE_CRITICAL, Data: int64(d),
	}}
	if _, err := unix.Kevent(queue, events, nil, nil); err != nil {
		return fmt.Errorf("set an alarm: %w", err)
	}
	for {
		_, err := unix.Kevent(queue, nil, events, nil)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
