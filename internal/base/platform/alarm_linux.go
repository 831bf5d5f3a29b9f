package platform

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// AwaitAlarm waits for the positive duration d, with a kernel timer that is exempt from timer coalescing. It returns late
// only if the process is kept from running. To save power, a system may delay Go's own timers by 100 ms or more.
//
// On Linux, a thread's timer slack applies to the timeout of epoll_wait, but not to a timerfd.
func AwaitAlarm(d time.Duration) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("create an alarm: %w", err)
	}
	timer := os.NewFile(uintptr(fd), "alarm")
	defer timer.Close()
	if err := unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil); err != nil {
		return fmt.Errorf("set an alarm: %w", err)
	}
	var expirations [8]byte
	_, err = timer.Read(expirations[:])
	return err
}
