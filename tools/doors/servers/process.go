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

// patience is how long a program may take to start on a machine that is busy with other things.
const patience = time.Minute

// Process is a program that was started and may have ended.
type Process struct {
	Name   string
	cmd    *exec.Cmd
	ended  chan struct{} // closed when it has
	output output
}

// start runs a program in a directory of its own.
func start(dir, program string, args ...string) (*Process, error) {
	p := &Process{Name: program, cmd: exec.Command(program, args...), ended: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env, p.cmd.SysProcAttr = dir, environment(), endsWithParent()
	p.cmd.Stdout, p.cmd.Stderr = &p.output, &p.output
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.cmd.Wait() // how it ended is in its output
		close(p.ended)
	}()
	return p, nil
}

// environment is that of this program without what would configure chordd and chord.
func environment() []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "CHORD_") && !strings.HasPrefix(e, "CHORDD_") {
			env = append(env, e)
		}
	}
	return append(env, "NO_COLOR=1")
}

// Signal sends a signal to the process. It fails if that has ended.
func (p *Process) Signal(s os.Signal) error { return p.cmd.Process.Signal(s) }

// Pid is the process's id.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Kill ends the process as a crash does, and waits until it has ended.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // fails if it has ended
	<-p.ended
}

// Output returns the end of what the process has printed.
func (p *Process) Output() string {
	text := p.output.String()
	return text[max(0, len(text)-4096):]
}

// until waits for a condition of a process that has just been started.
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
