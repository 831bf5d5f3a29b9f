//go:build unix

package job

import (
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// guardArgument makes this program a guard.
	guardArgument = "__guard"
	// guardName differs from this program's name, so that "killall -9 chord" leaves the guard to kill the job. For the
	// same reason, the command is not among the guard's arguments.
	guardName = "lock-guard"
)

// launch is the first message to a guard.
type launch struct {
	Command    Command
	Foreground bool // the command starts with the terminal
	Deadline   time.Time
}

// order is each further message to a guard.
type order struct {
	Groups   groups
	Deadline time.Time
}

// report is a message from a guard. The first has PID or Errno, and the others have Status or Expired.
type report struct {
	PID     int
	Errno   syscall.Errno
	Status  unix.WaitStatus // the command has stopped or ended
	Expired bool            // the guard is ending the job
}

// guard is the process that starts the command. It kills the job when its connection closes, or after the last deadline
// that it has received.
//
// Because the guard is the parent, the command never runs unguarded, and its process group is not orphaned when this
// program dies. The system sends SIGHUP to an orphaned group with a stopped member, which would end the processes
// through which the guard finds the job's other groups.
type guard struct {
	process *os.Process
	conn    *os.File
	orders  *gob.Encoder
	reports *gob.Decoder
	last    order
}

func startGuard() (*guard, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	if runtime.GOOS == "linux" { // it names a process after the executed file, whatever the arguments say
		self = "/proc/self/exe"
	}
	// The guard inherits its end under a free number, because the command may expect any of the other descriptors.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(ends[1])
	conn := connection(ends[0])
	process, err := os.StartProcess(self, []string{guardName, guardArgument, strconv.Itoa(ends[1])}, &os.ProcAttr{
		Files: standardFiles, Sys: &syscall.SysProcAttr{Setpgid: true}, // it must survive a signal to this program's group
	})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &guard{process: process, conn: conn, orders: gob.NewEncoder(conn), reports: gob.NewDecoder(conn)}, nil
}

func connection(fd int) *os.File {
	unix.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), guardName)
}

// onWallClock prepares a deadline for a message. Processes share only the wall clock, which may have been set since the
// deadline was computed.
func onWallClock(deadline time.Time) time.Time { return time.Now().Add(time.Until(deadline)) }

// start has the guard start the command, and returns its process ID.
func (g *guard) start(l launch) (int, error) {
	var r report
	l.Deadline = onWallClock(l.Deadline)
	err := g.orders.Encode(l)
	if err == nil {
		err = g.reports.Decode(&r)
	}
	if err != nil {
		return 0, fmt.Errorf("start the command through %s: %w", guardName, err)
	}
	if r.PID == 0 {
		return 0, &os.PathError{Op: "fork/exec", Path: l.Command.Path, Err: r.Errno}
	}
	return r.PID, nil
}

// watch tells the guard which process groups to end, and when.
func (g *guard) watch(job groups, deadline time.Time) {
	if deadline.Equal(g.last.Deadline) && maps.Equal(job, g.last.Groups) {
		return
	}
	g.last = order{maps.Clone(job), deadline}
	_ = g.process.Signal(unix.SIGCONT)                     // somebody may have stopped it
	_ = g.orders.Encode(order{job, onWallClock(deadline)}) // tree.wait notices that the guard has died
}

func (g *guard) stop() {
	_ = g.process.Kill() // it may have ended
	_, _ = g.process.Wait()
	_ = g.conn.Close()
}

// Guard does the work of a guard if the program's arguments ask for that, and reports whether they did. A program that
// uses Run must call it first, and exit if it returns true.
//
// A guard ignores the errors of its messages and of its kills, because there is nobody left to tell.
func Guard(args []string) bool {
	if len(args) != 2 || args[0] != guardArgument {
		return false
	}
	fd, err := strconv.Atoi(args[1])
	if err != nil {
		return false
	}
	go relay(catchSignals(), os.Getppid())
	conn := connection(fd)
	orders, reports := gob.NewDecoder(conn), gob.NewEncoder(conn)
	var l launch
	if orders.Decode(&l) != nil {
		return true
	}
	adoptOrphans()
	var started report
	started.PID, started.Errno = l.start()
	_ = reports.Encode(started)
	if started.PID != 0 {
		signal.Ignore(unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU) // any earlier, the command would ignore them too
		go reap(started.PID, reports)
		enforce(order{groups{started.PID: true}, l.Deadline}, l.Command.Grace, orders, reports)
	}
	return true
}

// relay passes signals on to the guard's parent, which is what a command means by $PPID.
func relay(signals <-chan os.Signal, parent int) {
	for s := range signals {
		_ = unix.Kill(parent, s.(syscall.Signal))
	}
}

// start starts the command. Like a shell, it takes a text file that the system cannot execute for a script without "#!".
func (l launch) start() (pid int, errno syscall.Errno) {
	c := l.Command
	attr := &syscall.ProcAttr{Env: c.Env, Files: []uintptr{0, 1, 2}, Sys: &syscall.SysProcAttr{Setpgid: true, Foreground: l.Foreground}}
	pid, err := syscall.ForkExec(c.Path, c.Args, attr)
	if errors.Is(err, unix.ENOEXEC) && isText(c.Path) {
		pid, err = syscall.ForkExec("/bin/sh", slices.Concat([]string{"sh", "--", c.Path}, c.Args[1:]), attr)
	}
	_ = errors.As(err, &errno) // ForkExec has no other errors
	return pid, errno
}

// isText tells a script from a program for another platform, whose first line contains a NUL.
func isText(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 128)
	n, _ := f.Read(head) // an empty file is a script
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	return !slices.Contains(line, 0)
}

// reap reports when the command stops or ends, and collects the adopted processes that end.
func reap(command int, reports *gob.Encoder) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WUNTRACED, nil)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return
		}
		if pid == command {
			_ = reports.Encode(report{Status: status})
		}
	}
}

// enforce follows the orders. At their deadline, it sends SIGTERM to the job, and SIGKILL after the grace period. If the
// orders end, it sends SIGKILL at once.
func enforce(o order, grace time.Duration, orders *gob.Decoder, reports *gob.Encoder) {
	received := make(chan order)
	go func() {
		defer close(received)
		for {
			var next order
			if orders.Decode(&next) != nil {
				return
			}
			received <- next
		}
	}()
	self := os.Getpid()
	defer func() { _ = o.Groups.kill(self) }()
	for expired := false; !expired; {
		left := time.Until(o.Deadline)
		o.Deadline = time.Now().Add(left) // now on the monotonic clock
		select {
		case next, connected := <-received:
			if !connected {
				return
			}
			o.Deadline = next.Deadline
			clear(o.Groups) // a message has no map if it has no groups
			maps.Copy(o.Groups, next.Groups)
		case <-time.After(left):
			expired = true
		}
	}
	_ = reports.Encode(report{Expired: true})
	_, _ = o.Groups.addDescendants(self)
	for id := range o.Groups {
		signalGroup(id, unix.SIGTERM)
	}
	for end := o.Deadline.Add(grace); len(o.Groups) > 0 && time.Now().Before(end); o.Groups.dropEmpty() {
		time.Sleep(min(pollInterval, time.Until(end)))
	}
}
