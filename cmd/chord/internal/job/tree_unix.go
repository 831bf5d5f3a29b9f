//go:build unix

package job

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwarded = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2}

// tree is a command and its descendants. Only wait may run concurrently with the other methods.
type tree struct {
	pid           int // of the command, and so of its process group
	groups        groups
	guard         *guard
	wantsTerminal atomic.Bool // the command is stopped because it has used the terminal
}

func newTree() (*tree, error) {
	g, err := startGuard()
	if err != nil {
		return nil, fmt.Errorf("start the guard process: %w", err)
	}
	return &tree{guard: g}, nil
}

func (t *tree) start(c Command, deadline time.Time) error {
	p, err := os.StartProcess(c.Path, c.Args, &os.ProcAttr{Env: c.Env, Files: c.Files, Sys: &syscall.SysProcAttr{Setpgid: true}})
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
			return exit{code: status.ExitStatus()}
		case status.Signaled():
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
		if moved := moveTerminal(syscall.Getpgrp(), t.pid); moved {
			t.wantsTerminal.Store(false)
			_ = unix.Kill(-t.pid, unix.SIGCONT)
		}
	}
	t.groups.dropEmpty()
	return len(t.groups) > 0
}

func (t *tree) kill() error { return t.groups.kill() }

func (t *tree) close() {
	t.guard.stop()
	if t.pid != 0 {
		moveTerminal(t.pid, syscall.Getpgrp())
	}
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
