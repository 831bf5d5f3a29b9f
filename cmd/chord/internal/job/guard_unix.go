//go:build unix

package job

import (
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// guardArgument makes this program a guard.
	guardArgument = "__guard"
	// guardName differs from this program's name, so that "killall -9 chord" leaves the guard to kill the job.
	guardName = "lock-guard"
)

// guard is a process that kills the job when its input ends, or when the last deadline that it has read passes.
type guard struct {
	cmd      *exec.Cmd
	input    io.Writer
	deadline time.Time
}

func startGuard() (*guard, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if runtime.GOOS == "linux" { // it names a process after the executed file, whatever the arguments say
		self = "/proc/self/exe"
	}
	g := &guard{cmd: &exec.Cmd{Path: self, Args: []string{guardName, guardArgument}}}
	g.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it must survive a signal to this program's group
	if g.input, err = g.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	return g, g.cmd.Start()
}

// watch tells the guard when to kill a process group. Processes share only the wall clock, so the deadline is converted
// just for the transfer.
func (g *guard) watch(group int, deadline time.Time) {
	if deadline.Equal(g.deadline) {
		return
	}
	g.deadline = deadline
	_, _ = fmt.Fprintln(g.input, group, time.Now().Add(time.Until(deadline)).UnixMilli()+1) // without a guard, Run still kills
}

func (g *guard) stop() {
	_ = g.cmd.Process.Kill() // it may have ended
	_ = g.cmd.Wait()
}

// Guard does the work of a guard if the program's arguments ask for that, and reports whether they did. A program that
// uses Run must call it first, and exit if it returns true.
func Guard(args []string, input io.Reader) bool {
	if len(args) != 1 || args[0] != guardArgument {
		return false
	}
	signal.Ignore(forwarded...) // a service manager signals every process
	var group atomic.Int64
	expiry := time.NewTimer(math.MaxInt64)
	go func() {
		defer expiry.Reset(0)
		for {
			var id, deadline int64
			if _, err := fmt.Fscanln(input, &id, &deadline); err != nil {
				return
			}
			group.Store(id)
			expiry.Reset(time.Until(time.UnixMilli(deadline)))
		}
	}()
	<-expiry.C
	if id := int(group.Load()); id > 1 {
		_ = groups{id: true}.kill() // there is nobody to tell
	}
	return true
}
