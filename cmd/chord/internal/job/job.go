package job

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	// pollInterval is how often Run looks at the lease's deadline and at the job's processes.
	pollInterval = 50 * time.Millisecond
	// lingerTime is how long other processes may outlive the command, so that they can handle a signal or flush a pipe.
	lingerTime = 2 * time.Second
)

// ErrExpired means that the lease ended before the job did. The job was killed, and its work may be incomplete.
var ErrExpired = errors.New("the lease was lost, so the command was killed")

// Lease limits the life of a job.
type Lease interface {
	Context() context.Context // ends when the lease is lost
	Deadline() time.Time      // advances with each renewal
}

// Command is a program to run. It inherits this program's descriptors.
type Command struct {
	Path string
	Args []string // including the program's name
	Env  []string
	// Grace is the time from SIGTERM, at the lease's deadline, to SIGKILL. Windows has no such signal, and kills at once.
	Grace time.Duration
}

var standardFiles = []*os.File{os.Stdin, os.Stdout, os.Stderr}

// Result is how a job has ended.
type Result struct {
	Code   int      // the command's exit code, which is 128+N after signal N
	Killed []string // describes the processes that the command has left behind
}

// exit is how a command has ended.
type exit struct {
	code int
	err  error
}

// catchSignals returns the signals that are meant for the command. Those that this program's caller has ignored, as
// nohup does, stay ignored, so that the command ignores them too.
func catchSignals() chan os.Signal {
	signals := make(chan os.Signal, 16)
	for _, s := range forwarded {
		if ignoredAtStart[s] {
			signal.Ignore(s)
		} else {
			signal.Notify(signals, s)
		}
	}
	return signals
}

// ignoredAtStart is computed before the program can catch a signal. The Go runtime reveals only SIGHUP and SIGINT. A
// shell ignores SIGQUIT together with SIGINT, for a command in the background.
var ignoredAtStart = map[os.Signal]bool{
	syscall.SIGHUP: signal.Ignored(syscall.SIGHUP), os.Interrupt: signal.Ignored(os.Interrupt), syscall.SIGQUIT: signal.Ignored(os.Interrupt),
}

// Run runs a command, and kills the processes that it leaves behind. ctx can only prevent the start: from then on, the
// command receives the signals and decides.
func Run(ctx context.Context, c Command, lease Lease) (Result, error) {
	signals := catchSignals()
	defer signal.Stop(signals)
	t, err := newTree()
	if err != nil {
		return Result{}, err
	}
	defer t.close()
	deadline := lease.Deadline()
	expired := func() bool { return lease.Context().Err() != nil || !time.Now().Before(deadline) }
	switch {
	case ctx.Err() != nil:
		return Result{}, ctx.Err()
	case expired():
		return Result{}, ErrExpired
	}
	if err := t.start(c, deadline); err != nil {
		return Result{}, err
	}
	exited := make(chan exit, 1)
	go func() { exited <- t.wait() }()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	var result exit
	var ended time.Time
	for {
		select {
		case s := <-signals:
			t.signal(s)
		case result = <-exited:
			ended = time.Now()
		case <-lease.Context().Done():
		case <-tick.C:
		}
		// This uses the deadline that the guard knows, because the guard may be what has ended the command.
		if expired() || errors.Is(result.err, ErrExpired) {
			return Result{}, errors.Join(ErrExpired, t.expire())
		}
		deadline = lease.Deadline()
		running := t.poll(deadline)
		switch {
		case ended.IsZero():
		case !running:
			return Result{Code: result.code}, result.err
		case time.Since(ended) > lingerTime:
			left := t.members()
			return Result{Code: result.code, Killed: left}, errors.Join(result.err, t.kill())
		}
	}
}
