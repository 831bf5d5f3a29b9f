package load

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// realTimers sets Go's timers.
type realTimers struct{}

func (realTimers) Steady() time.Time { return time.Now() }

func (realTimers) AfterFunc(d time.Duration, f func()) func() {
	timer := time.AfterFunc(d, f)
	return func() { timer.Stop() }
}

// The kernel's alarm is exempt from timer slack. This needs real time, and a child process, all of
// whose threads inherit the timer slack.
func TestTimerSlackIsNoShortage(t *testing.T) {
	testtier.FullOnly(t)
	const child = "CHORD_TEST_TIMER_SLACK"
	if os.Getenv(child) == "" {
		runtime.LockOSThread() // the thread ends with the test
		if err := unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(200*time.Millisecond), 0, 0, 0); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	l := WatchLateness(realTimers{}, func(time.Duration) {})
	time.Sleep(2 * cpuWindow) // until the first samples, which are further apart, have left the window
	for end := time.Now().Add(time.Minute); !l.CPU().Measured || l.CPU().Starved > 0.1; time.Sleep(cpuWindow) {
		if time.Now().After(end) {
			t.Fatalf("an idle process has %+v", l.CPU())
		}
	}
}
