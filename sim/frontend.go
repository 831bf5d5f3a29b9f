package sim

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/node"
)

// frontend submits the operations of one server's clients as package rpc/door does in chordd. That package cannot run
// in virtual time, because it uses goroutines and the system clock. A frontend lasts until its server stops.
type frontend struct {
	h       *Host
	process *node.Process
	rand    *Rand
	sender  *node.Sender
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
		rand := NewRand(r.s.Seed, "frontend", host|int(h.incarnation)<<32)
		f = &frontend{h: h, process: h.process, rand: rand, sender: node.NewSender(rand.Uint64())}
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

// The retry policy of door.Keys.
const (
	minPause        = 10 * time.Millisecond
	maxPause        = 160 * time.Millisecond
	fewTries        = 5
	minFailoverWait = 500 * time.Millisecond
)

// settle executes an operation, and retries it until its outcome is certain or ctx ends. The argument writes is true if
// the operation may change a key. The error matches node.ErrUnknown if any attempt may have taken effect.
func (f *frontend) settle(ctx context.Context, op node.Op, writes bool) (r node.Result, tries int, err error) {
	switch {
	case writes && op.Kind == node.OpProgram:
		f.sender.Begin(&op)
		defer f.sender.End(&op)
	case writes:
		binary.BigEndian.PutUint64(op.Request[:8], f.rand.Uint64())
		binary.BigEndian.PutUint64(op.Request[8:], f.rand.Uint64())
	}
	w, maybe, refusals := f.h.w, false, 0
	began := w.now
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		tries++
		if r, err = f.do(ctx, op); err == nil {
			return r, tries, nil
		}
		unknown := errors.Is(err, node.ErrUnknown)
		maybe = maybe || writes && unknown
		if errors.Is(err, node.ErrConsistency) {
			refusals++
		}
		switch {
		case unknown:
		case errors.Is(err, node.ErrInvalid) && maybe && op.Kind == node.OpProgram: // the owner has not looked for a receipt
			return r, tries, fmt.Errorf("%w: %w", node.ErrUnknown, err)
		case errors.Is(err, node.ErrInvalid), errors.Is(err, node.ErrCondition):
			return r, tries, err
		}
		if errors.Is(err, node.ErrForgotten) || !maybe && permanent(err, refusals, deadlineOf(ctx, w)-w.now) || (hostRuntime{f.h}).Sleep(ctx, pause) != nil {
			if maybe && !unknown {
				err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
			}
			return r, tries, err
		}
		if maybe {
			op.Again(w.now - began)
		}
	}
}

// permanent reports whether an operation that has failed without effect cannot succeed in the time that is left.
// refusals counts its attempts that have failed with node.ErrConsistency.
func permanent(err error, refusals int, left time.Duration) bool {
	if errors.Is(err, node.ErrSilent) {
		return left < minFailoverWait
	}
	for _, final := range []error{node.ErrKeysClosed, node.ErrMinority, node.ErrStoreFull, node.ErrApart} {
		if errors.Is(err, final) {
			return true
		}
	}
	return errors.Is(err, node.ErrConsistency) && refusals >= fewTries
}

// settleAll is settle for several operations at once. None of them may be a program.
func (f *frontend) settleAll(ctx context.Context, ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	hostRuntime{f.h}.Gather(len(ops), func(i int) error {
		r, _, err := f.settle(ctx, ops[i], !ops[i].Reads())
		answers[i] = node.Answer{Index: i, Result: r, Err: err}
		return nil
	}, nil, func(int, error) (enough bool) { return false })
	return answers
}
