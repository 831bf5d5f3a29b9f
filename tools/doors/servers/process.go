package servers

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

// patience is how long a program may take to start on a busy machine.
const patience = time.Minute

// Process is a child process, which may have exited.
type Process struct {
	Name   string
	cmd    *exec.Cmd
	ended  chan struct{} // closed when the process has exited
	output output
}

// start runs a program in its own directory.
func start(dir, program string, args ...string) (*Process, error) {
	p := &Process{Name: program, cmd: exec.Command(program, args...), ended: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env, p.cmd.SysProcAttr = dir, environment(), endsWithParent()
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // the output shows why it exited
		close(p.ended)
	}()
	return p, nil
}

// environment returns this process's environment without the variables that configure chordd and chord.
func environment() []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "CHORD_") && !strings.HasPrefix(e, "CHORDD_") {
			env = append(env, e)
		}
	}
	return append(env, "NO_COLOR=1")
}

// Signal sends a signal to the process. It fails if the process has exited.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Kill kills the process, as in a crash, and waits until it has exited.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails if the process has already exited
	<-p.ended
}

// Output returns the last part of the process's output.
func (p *Process) Output() string {
	text := p.output.String()
	return text[max(0, len(text)-4096):]
}

// Log returns all of the process's output.
func (p *Process) Log() string { return p.output.String() }

// until waits until a newly started process meets a condition.
func (p *Process) until(condition func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for {
		err := condition()
		if err == nil {
			return nil
		}
		select {
		case <-p.ended:
			return fmt.Errorf("%s has exited:\n%s", p.Name, p.Output())
		case <-ctx.Done():
			return fmt.Errorf("%s is not ready after %v: %w\n%s", p.Name, patience, err, p.Output())
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// output is what a process has printed so far.
type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(b []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(b)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}
