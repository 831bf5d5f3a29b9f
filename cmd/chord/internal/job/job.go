package job

import (
	"context"
	"errors"
	"os"
	"os/signal"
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

// Command is a program to run.
type Command struct {
	Path  string
	Args  []string // including the program's name
	Env   []string
	Files []*os.File // standard input, output and error
}

// exit is how a command has ended.
type exit struct {
	code int
	err  error
}

// Run runs a command and returns its exit code, which is 128+N after signal N. It kills the processes that the command
// leaves behind. ctx can only prevent the start: from then on, the command receives the signals and decides.
func Run(ctx context.Context, c Command, lease Lease) (code int, err error) {
	signals := make(chan os.Signal, 16)
	for _, s := range forwarded {
		if !signal.Ignored(s) { // under nohup, the command must ignore it too
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	t, err := newTree()
	if err != nil {
		return 0, err
	}
	defer t.close()
	deadline := lease.Deadline()
	expired := func() bool { return lease.Context().Err() != nil || !time.Now().Before(deadline) }
	switch {
	case ctx.Err() != nil:
		return 0, ctx.Err()
	case expired():
		return 0, ErrExpired
	}
	if err := t.start(c, deadline); err != nil {
		return 0, err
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
		if expired() {
			return 0, errors.Join(ErrExpired, t.kill())
		}
		deadline = lease.Deadline()
		running := t.poll(deadline)
		switch {
		case ended.IsZero():
		case !running:
			return result.code, result.err
		case time.Since(ended) > lingerTime:
			return result.code, errors.Join(result.err, t.kill())
		}
	}
}
