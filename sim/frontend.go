package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
)

// frontend submits the operations of one server's clients as package rpc/door does in chordd. That package cannot run
// in virtual time, because it uses goroutines and the system clock. A frontend lasts until its server stops.
type frontend struct {
	h       *Host
	process *node.Process
	waiting []*submitted
}

// submitted is an operation whose client waits for the outcome.
type submitted struct {
	op       node.Op
	deadline time.Duration
	answer   node.Answer
	wake     func()
}

// frontend returns the frontend of the server that runs on a host.
func (r *runner) frontend(host int) *frontend {
	h, f := r.w.Host(host), r.frontends[host]
	if f == nil || f.process != h.process {
		f = &frontend{h: h, process: h.process}
		r.frontends[host] = f
	}
	return f
}

// do executes an operation without retries, in one batch with all others that are submitted at the same virtual time.
func (f *frontend) do(ctx context.Context, op node.Op) (node.Result, error) {
	s := &submitted{op: op, deadline: deadlineOf(ctx, f.h.w)}
	err := hostRuntime{f.h}.Await(ctx, func(wake func()) {
		s.wake = wake
		if f.waiting = append(f.waiting, s); len(f.waiting) == 1 {
			f.h.Go(f.flush)
		}
	})
	switch {
	case err == nil:
		return s.answer.Result, s.answer.Err
	case op.Reads():
		return node.Result{}, err
	}
	return node.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, err)
}

// flush starts the waiting operations, under the latest of their deadlines.
func (f *frontend) flush() {
	batch, w := f.waiting, f.h.w
	f.waiting = nil
	ops, deadline := make([]node.Op, len(batch)), time.Duration(0)
	for i, s := range batch {
		ops[i], deadline = s.op, max(deadline, s.deadline)
	}
	ctx, _ := w.withTimeout(context.Background(), deadline-w.now) // it has no timer to release
	f.process.DoEach(ctx, ops, func(i int, r node.Result, err error) {
		batch[i].answer = node.Answer{Result: r, Err: err}
		batch[i].wake()
	})
}
