package door

import (
	"context"
	"fmt"
	"sync"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/node"
)

// request is the set of operations that one connection is waiting for.
type request struct {
	done func() // called after the last response, unless the request has been abandoned; must not block

	mu        sync.Mutex
	ctx       context.Context // of the caller
	ops       []node.Op       // the caller's, so they are read only until the request is abandoned
	answers   []node.Answer   // Index is unanswered until the response has arrived
	pending   int
	abandoned bool // the caller has stopped waiting; a late response may arrive, so the request cannot be reused
}

const unanswered = -1

// init prepares a request that is new or complete. There must be at least one operation. The caller holds the lock, if
// another goroutine knows the request.
func (r *request) init(ctx context.Context, ops []node.Op, answers []node.Answer) {
	r.ctx, r.ops, r.answers, r.pending = ctx, ops, answers, len(ops)
	for i := range answers {
		answers[i].Index = unanswered
	}
}

// deliver records the response to operation i.
func (r *request) deliver(i int, result *node.Result, err error) {
	r.mu.Lock()
	if r.abandoned {
		r.mu.Unlock()
		return
	}
	a := &r.answers[i]
	a.Index, a.Result, a.Err = i, *result, err
	// The value is charged here, and dropped if refused, because the caller may not be scheduled for a long time.
	if err == nil && len(result.Value) > 0 {
		a.Err = chargeValue(r.ctx, &r.ops[i], &a.Result)
	}
	r.pending--
	complete := r.pending == 0
	if complete {
		r.ctx, r.ops, r.answers = nil, nil, nil
	}
	r.mu.Unlock()
	if complete {
		r.done()
	}
}

// abandon fails the unanswered operations with cause. It reports false if there are none. The caller holds the lock.
func (r *request) abandon(cause error) bool {
	if r.pending == 0 || r.abandoned {
		return false
	}
	r.abandoned = true
	for i := range r.answers {
		if r.answers[i].Index != unanswered {
			continue
		}
		err := cause
		if retry.Writes(&r.ops[i]) {
			err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
		}
		r.answers[i] = node.Answer{Index: i, Err: err}
	}
	return true
}

// blockingRequest is a request for which a goroutine waits.
type blockingRequest struct {
	request
	complete chan struct{} // buffered

	// The storage of a request that has one operation.
	op     [1]node.Op
	answer [1]node.Answer
}

func newBlockingRequest() *blockingRequest {
	r := &blockingRequest{complete: make(chan struct{}, 1)}
	r.done = func() { r.complete <- struct{}{} }
	return r
}

// wait returns when all answers are set, at the latest when ctx ends.
func (r *blockingRequest) wait(ctx context.Context) {
	select {
	case <-r.complete:
	case <-ctx.Done():
		r.mu.Lock()
		abandoned := r.abandon(ctx.Err())
		r.mu.Unlock()
		if !abandoned {
			<-r.complete
		}
	}
}
