//go:build unix

package job

import (
	"cmp"
	"fmt"
	"maps"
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

var forwarded = []os.Signal{unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGWINCH}

// groupsVariable lists the process groups of the programs that run this one as a job. They keep the terminal until a
// command needs it, and do not notice the needs of a nested job, so that job takes the terminal from them.
const groupsVariable = "_CHORD_LOCK_GROUPS"

// scanInterval is how often a job on a terminal reads the process table, which takes milliseconds.
const scanInterval = 500 * time.Millisecond

// tree is a command and its descendants. Only wait may run concurrently with the other methods.
type tree struct {
	pid           int // of the command, and so of its process group
	groups        groups
	guard         *guard
	wantsTerminal atomic.Bool      // the command is stopped because it has used the terminal
	interrupted   atomic.Bool      // SIGINT has ended the command, directly or through its handler
	ended         atomic.Bool      // the command has ended
	pending       []syscall.Signal // for the rest of the command's group, once the command has ended
	scanned       time.Time        // when poll has last looked for stopped processes
	gotInterrupt  bool             // this program has received SIGINT, so that signal did not come from the command's terminal
	lenders       []int            // the process groups from which the command may take the terminal
	lender        int              // the one from which it has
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

func (t *tree) start(c Command, deadline time.Time) (err error) {
	// A stopped program cannot renew its lease. Ignoring these before the guard starts would pass that on to the command.
	signal.Ignore(unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU)
	c.Env = slices.DeleteFunc(slices.Clone(c.Env), func(v string) bool { return strings.HasPrefix(v, groupsVariable+"=") })
	c.Env = append(c.Env, groupsVariable+"="+strings.Trim(fmt.Sprint(t.lenders), "[]"))
	// A group leader is not called by a script. If it is not in a pipeline either, no other program needs the terminal.
	alone := foreground(0) == os.Getpid() && foreground(1) == os.Getpid()
	if t.pid, err = t.guard.start(launch{Command: c, Foreground: alone, Deadline: deadline}); err != nil {
		return err
	}
	t.groups = groups{t.pid: true}
	t.guard.watch(t.groups, deadline)
	return nil
}

// wait returns when the command itself has ended, or when the guard has begun to end it.
func (t *tree) wait() exit {
	defer t.ended.Store(true)
	for {
		var r report
		err := t.guard.reports.Decode(&r)
		switch status := r.Status; {
		case err != nil:
			return exit{err: fmt.Errorf("wait for the command: the process %s has died", guardName)}
		case r.Expired:
			return exit{err: ErrExpired}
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
	switch number := s.(syscall.Signal); number {
	case unix.SIGWINCH:
		_ = unix.Kill(-t.pid, number)
	case unix.SIGUSR1, unix.SIGUSR2: // these would kill the children that do not expect them
		_ = unix.Kill(t.pid, number)
	case unix.SIGHUP, unix.SIGTERM: // the command may want to reload, or to let its children finish
		t.noteDescendants()
		if !slices.Contains(t.pending, number) {
			t.pending = append(t.pending, number)
		}
		_ = unix.Kill(t.pid, number)
		_ = unix.Kill(-t.pid, unix.SIGCONT) // a stopped process handles no signal
	default: // as a terminal sends them
		t.gotInterrupt = t.gotInterrupt || number == unix.SIGINT
		t.noteDescendants()
		signalGroup(t.pid, number)
	}
}

// noteDescendants lists the job's groups before a signal ends the parents that lead to them. kill reports a failure.
func (t *tree) noteDescendants() {
	_, _ = t.groups.addDescendants(noAdopter)
	t.guard.watch(t.groups, t.guard.last.Deadline)
}

// poll passes on the lease's deadline, and reports whether any process remains.
//
// It also gives the terminal to a command that waits for it. Until then, the terminal stays with a calling script, so
// that Ctrl-C reaches that script, or with a pipeline, so that its pager works.
func (t *tree) poll(deadline time.Time) (running bool) {
	t.groups.dropEmpty()
	t.guard.watch(t.groups, deadline)
	if t.ended.Load() {
		for _, s := range t.pending {
			signalGroup(t.pid, s)
		}
		t.pending = nil
	}
	if time.Since(t.scanned) > scanInterval {
		t.scanned = time.Now()
		t.findStopped()
	}
	if t.wantsTerminal.Load() {
		t.takeTerminal()
	}
	return len(t.groups) > 0
}

// findStopped looks for a stopped process that wait does not report, because the command is a wrapper such as su or
// timeout. In the foreground of a terminal, that process either needs the terminal, or has been stopped by Ctrl-Z.
func (t *tree) findStopped() {
	tty, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(tty)
	holder := foreground(tty)
	if holder != t.pid && !slices.Contains(t.lenders, holder) {
		return
	}
	table, _ := processes() // without it, only the command's own stops are noticed
	for _, p := range table {
		switch {
		case p.group != t.pid:
		case holder == t.pid && p.state == 'T':
			_ = unix.Kill(-t.pid, unix.SIGCONT)
		case holder != t.pid && (p.state == 'T' || p.state == 't'):
			t.wantsTerminal.Store(true)
		}
	}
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

// members describes the job's processes.
func (t *tree) members() (names []string) {
	t.noteDescendants()
	table, _ := processes()
	for _, id := range slices.Sorted(maps.Keys(table)) {
		if p := table[id]; t.groups[p.group] && p.state != 'Z' {
			names = append(names, fmt.Sprintf("%q (%d)", p.name, id))
		}
	}
	return names
}

// expire has the guard end the job. It then kills the job itself, in case the guard has died.
func (t *tree) expire() error {
	t.noteDescendants()
	if now := time.Now(); now.Before(t.guard.last.Deadline) {
		t.guard.watch(t.groups, now)
	}
	_ = t.guard.process.Signal(unix.SIGCONT)
	_, _ = t.guard.process.Wait()
	return t.kill()
}

func (t *tree) kill() error {
	_, _ = t.groups.addDescendants(noAdopter) // the kill reports a failure
	for group := range t.groups {
		moveTerminal(group, t.home()) // a nested job cannot return the terminal once it is killed
	}
	return t.groups.kill(noAdopter)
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
	if os.Getpid() == 1 || ignoredAtStart[os.Interrupt] { // as the first process, the runtime would exit with code 2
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
	return foreground(tty) == from && unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, to) == nil
}

// foreground returns the process group that has the terminal, or 0 if fd is not this program's terminal.
func foreground(fd int) int {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group
}
