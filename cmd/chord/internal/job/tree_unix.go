//go:build unix

package job

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwarded = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2}

// groupsVariable lists the process groups of the programs that run this one as a job. They keep the terminal until a
// command needs it, and do not notice the needs of a nested job, so that job takes the terminal from them.
const groupsVariable = "_CHORD_LOCK_GROUPS"

// tree is a command and its descendants. Only wait may run concurrently with the other methods.
type tree struct {
	pid           int // of the command, and so of its process group
	groups        groups
	guard         *guard
	wantsTerminal atomic.Bool // the command is stopped because it has used the terminal
	interrupted   atomic.Bool // SIGINT has ended the command, directly or through its handler
	gotInterrupt  bool        // this program has received SIGINT, so that signal did not come from the command's terminal
	lenders       []int       // the process groups from which the command may take the terminal
	lender        int         // the one from which it has
}

func newTree() (*tree, error) {
	g, err := startGuard()
	if err != nil {
		return nil, fmt.Errorf("start the guard process: %w", err)
	}
	t := &tree{guard: g, lenders: []int{syscall.Getpgrp()}}
	for field := range strings.FieldsSeq(os.Getenv(groupsVariable)) {
		if group, err := strconv.Atoi(field); err == nil && group > 1 {
			t.lenders = append(t.lenders, group)
		}
	}
	return t, nil
}

func (t *tree) start(c Command, deadline time.Time) error {
	env := slices.DeleteFunc(slices.Clone(c.Env), func(v string) bool { return strings.HasPrefix(v, groupsVariable+"=") })
	env = append(env, groupsVariable+"="+strings.Trim(fmt.Sprint(t.lenders), "[]"))
	p, err := os.StartProcess(c.Path, c.Args, &os.ProcAttr{Env: env, Files: c.Files, Sys: &syscall.SysProcAttr{Setpgid: true}})
	if err != nil {
		return err
	}
	t.pid, t.groups = p.Pid, groups{p.Pid: true}
	t.guard.watch(t.pid, deadline)
	_ = p.Release() // wait uses the ID, because package os does not report stops
	// A stopped program cannot renew its lease. Ignoring these any earlier would make the command ignore them too.
	signal.Ignore(unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU)
	return nil
}

// wait returns when the command itself has ended.
func (t *tree) wait() exit {
	for {
		var status unix.WaitStatus
		_, err := unix.Wait4(t.pid, &status, unix.WUNTRACED, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return exit{err: fmt.Errorf("wait for the command: %w", err)}
		case status.Exited():
			t.interrupted.Store(status.ExitStatus() == 128+int(unix.SIGINT))
			return exit{code: status.ExitStatus()}
		case status.Signaled():
			t.interrupted.Store(status.Signal() == unix.SIGINT)
			return exit{code: 128 + int(status.Signal())}
		case status.StopSignal() == unix.SIGTTIN, status.StopSignal() == unix.SIGTTOU:
			t.wantsTerminal.Store(true)
		case status.StopSignal() == unix.SIGTSTP: // the shell does not know this group, so nobody else would resume it
			_ = unix.Kill(-t.pid, unix.SIGCONT)
		}
	}
}

// signal forwards a signal. That fails if the command has just ended, which wait reports.
func (t *tree) signal(s os.Signal) {
	number := s.(syscall.Signal)
	t.gotInterrupt = t.gotInterrupt || number == unix.SIGINT
	if number == unix.SIGUSR1 || number == unix.SIGUSR2 { // these would kill the children that do not expect them
		_ = unix.Kill(t.pid, number)
		return
	}
	_, _ = t.groups.addDescendants() // while their parents are still alive; kill reports a failure
	_ = unix.Kill(-t.pid, number)
	_ = unix.Kill(-t.pid, unix.SIGCONT) // a stopped process handles no signal
}

// poll passes on the lease's deadline, and reports whether any process remains.
//
// It also gives the terminal to a command that waits for it. Other commands never get the terminal, so that Ctrl-C
// still reaches the calling script, and a pager in the same pipeline still works.
func (t *tree) poll(deadline time.Time) (running bool) {
	t.guard.watch(t.pid, deadline)
	if t.wantsTerminal.Load() {
		t.takeTerminal()
	}
	t.groups.dropEmpty()
	return len(t.groups) > 0
}

func (t *tree) takeTerminal() {
	for _, group := range t.lenders {
		if moved := moveTerminal(group, t.pid); moved {
			t.lender = group
			t.wantsTerminal.Store(false)
			_ = unix.Kill(-t.pid, unix.SIGCONT)
			return
		}
	}
}

// home returns the process group that gets the terminal back. An interactive shell takes the terminal without a lender.
func (t *tree) home() int { return cmp.Or(t.lender, syscall.Getpgrp()) }

func (t *tree) kill() error {
	_, _ = t.groups.addDescendants() // the kill reports a failure
	for group := range t.groups {
		moveTerminal(group, t.home()) // a nested job cannot return the terminal once it is killed
	}
	return t.groups.kill()
}

func (t *tree) close() {
	t.guard.stop()
	if t.pid == 0 {
		return
	}
	if moved := moveTerminal(t.pid, t.home()); moved && t.interrupted.Load() && !t.gotInterrupt {
		_ = unix.Kill(-t.home(), unix.SIGINT) // Ctrl-C has reached only the command
	}
}

// Interrupt ends this program with SIGINT. After Ctrl-C, a shell stops its script only if the running program has ended
// that way. Interrupt returns if the signal is ignored, as it is for the first process of a container.
func Interrupt() {
	if os.Getpid() == 1 { // the runtime would exit with code 2
		return
	}
	signal.Reset(unix.SIGINT)
	_ = unix.Kill(os.Getpid(), unix.SIGINT)
	time.Sleep(time.Second) // another thread may handle the signal
}

// moveTerminal brings the process group to into the foreground, if there is a terminal and the group from has it.
func moveTerminal(from, to int) (moved bool) {
	tty, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(tty)
	foreground, err := unix.IoctlGetInt(tty, unix.TIOCGPGRP)
	if err != nil || foreground != from {
		return false
	}
	return unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, to) == nil
}
