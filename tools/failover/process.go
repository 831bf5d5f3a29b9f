package main

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// process is a child process in a session of its own. Signals to its process group also reach its children, and Linux
// divides CPU time among sessions, so a busy program does not starve the others.
type process struct {
	cmd     *exec.Cmd
	logPath string
	ended   chan struct{}
}

// start starts a command, and appends its output to a log file unless the command sends it elsewhere.
func start(cmd *exec.Cmd, log string, env ...string) (*process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd.Stderr = file
	if cmd.Stdout == nil {
		cmd.Stdout = file
	}
	// The caller's environment must not change the servers' defaults or the way that the drivers connect.
	inherited := slices.DeleteFunc(os.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "CHORDD_") || strings.HasPrefix(e, "CELERY_") || strings.HasPrefix(e, "SENTINEL=")
	})
	cmd.Env = append(inherited, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, logPath: log, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait()            // the log shows why the process exited
		p.signal(syscall.SIGKILL) // its children must not outlive it
		close(p.ended)
	}()
	return p, nil
}

func (p *process) exited() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// logTail returns the last lines of the process's log, which are enough for a stack trace.
func (p *process) logTail() string {
	text, err := os.ReadFile(p.logPath)
	if err != nil {
		return err.Error() + "\n"
	}
	lines := slices.Collect(strings.Lines(string(text)))
	return strings.Join(lines[max(0, len(lines)-60):], "")
}

func (p *process) signal(s syscall.Signal) {
	if !p.exited() {
		_ = syscall.Kill(-p.cmd.Process.Pid, s) // fails only if the group is empty
	}
}

func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.ended
}
