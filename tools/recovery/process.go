package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// A process is a running server.
type process struct {
	cmd      *exec.Cmd
	stopping atomic.Bool
	ended    chan struct{}
}

// start starts a program, and appends its output to a log file. It calls died if the program exits by itself.
func start(log string, died func(error), program string, args ...string) (*process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = file, file, endsWithParent()
	cmd.Env = environment()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // ProcessState has the result
		if !p.stopping.Load() {
			died(fmt.Errorf("a server has ended with %v (see %s)", cmd.ProcessState, log))
		}
	}()
	return p, nil
}

// environment omits the caller's variables that would change the programs' defaults.
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(e string) bool { return strings.HasPrefix(e, "CHORD") })
}

func (p *process) signal(s syscall.Signal) {
	p.stopping.Store(true)
	_ = p.cmd.Process.Signal(s) // fails only if the process has ended
}

func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.ended
}

// terminate stops the process gracefully.
func (p *process) terminate(timeout time.Duration) error {
	defer time.AfterFunc(timeout, p.kill).Stop()
	p.signal(syscall.SIGTERM)
	<-p.ended
	if !p.cmd.ProcessState.Success() {
		return fmt.Errorf("a graceful stop has ended with %v", p.cmd.ProcessState)
	}
	return nil
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

// checkPorts makes sure that the load cannot reach another program.
func checkPorts(first, count int) error {
	for i := range count {
		l, err := net.Listen("tcp", loopback(first+i))
		if err != nil {
			return fmt.Errorf("choose another -port: %w", err)
		}
		l.Close()
	}
	return nil
}
