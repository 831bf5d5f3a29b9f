package door

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/retry"
	"github.com/chordkv/chord/node"
)

// Batcher combines concurrent operations from all connections into batches. A batch costs little more than a single
// operation, because all operations for the same server are sent in one message. Before you use a Batcher, set its
// field named "Each" to the function that executes a batch.
type Batcher struct {
	// Each is the function that executes a batch of operations. The function must start the operations and return
	// without waiting for the results. It does not retry. It calls the answer callback once per operation, from any
	// goroutine. See node.Process.DoEach.
	Each func(ctx context.Context, ops []node.Op, answer func(i int, r node.Result, err error))

	// singles holds idle requests of one operation. It is not global, because a request contains a channel, which must
	// not travel from one synctest bubble to another.
	singles sync.Pool

	mu      sync.Mutex
	waiting []*request
	leading bool // a goroutine is about to send the waiting requests
}

// request is the set of operations that one connection is waiting for.
type request struct {
	ops      []node.Op
	ctx      context.Context // of the caller, while it waits
	deadline time.Time

	mu        sync.Mutex
	answers   []node.Answer
	answered  []bool
	pending   int
	abandoned bool          // the caller has stopped waiting
	done      chan struct{} // buffered
}

func newRequest(ops []node.Op) *request {
	return &request{
		ops: ops, answers: make([]node.Answer, len(ops)), answered: make([]bool, len(ops)),
		pending: len(ops), done: make(chan struct{}, 1),
	}
}

// Do executes an operation as part of a batch and returns the result. It does not retry.
func (b *Batcher) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, ok := b.singles.Get().(*request)
	if !ok {
		r = newRequest(make([]node.Op, 1))
	}
	r.ops[0] = op
	a := b.wait(ctx, r)[0]
	if r.pending == 0 { // otherwise a late response could reach the request's next user
		r.ops[0], r.answers[0], r.answered[0], r.pending, r.abandoned = node.Op{}, node.Answer{}, false, 1, false
		r.ctx = nil
		b.singles.Put(r)
	}
	return a.Result, a.Err
}

// DoBatch implements [BatchRing].
func (b *Batcher) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	if len(ops) == 0 {
		return nil
	}
	return b.wait(ctx, newRequest(ops))
}

// wait submits a request and returns its responses.
func (b *Batcher) wait(ctx context.Context, r *request) []node.Answer {
	r.ctx = ctx
	r.deadline, _ = ctx.Deadline()
	if b.enqueue(r) {
		// Other connections are likely to submit now, especially those whose responses arrived in the same message as
		// ours. Yielding lets them join this batch, and costs nothing if there are none.
		runtime.Gosched()
		b.send(b.dequeueAll())
	}
	select {
	case <-r.done:
		r.mu.Lock() // wait until deliver has returned
		defer r.mu.Unlock()
		return r.answers
	case <-ctx.Done():
		return r.abandon(ctx)
	}
}

// enqueue adds a request to the next batch. It reports whether the caller must send that batch.
func (b *Batcher) enqueue(r *request) (leads bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting = append(b.waiting, r)
	leads, b.leading = !b.leading, true
	return leads
}

func (b *Batcher) dequeueAll() []*request {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := b.waiting
	b.waiting, b.leading = make([]*request, 0, min(2*len(all), 64)), false
	return all
}

// answerSlot identifies the request, and the index in it, that receives an operation's response.
type answerSlot struct {
	*request
	i int
}

// send starts the operations of all requests, under the latest of their deadlines.
func (b *Batcher) send(requests []*request) {
	n := 0
	for _, r := range requests {
		n += len(r.ops)
	}
	ops, slots := make([]node.Op, 0, n), make([]answerSlot, 0, n)
	deadline, bounded := time.Time{}, true
	for _, r := range requests {
		ops = append(ops, r.ops...)
		for i := range r.ops {
			slots = append(slots, answerSlot{r, i})
		}
		if bounded = bounded && !r.deadline.IsZero(); r.deadline.After(deadline) {
			deadline = r.deadline
		}
	}
	ctx, cancel := context.Background(), func() {}
	if bounded {
		ctx, cancel = context.WithDeadline(ctx, deadline)
	}
	var pending atomic.Int64
	pending.Store(int64(len(ops)))
	b.Each(ctx, ops, func(i int, r node.Result, err error) {
		slots[i].deliver(slots[i].i, r, err)
		if pending.Add(-1) == 0 {
			cancel()
		}
	})
}

func (r *request) deliver(i int, result node.Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.abandoned {
		return
	}
	// The value is charged here, and dropped if refused, because the caller may not be scheduled for a long time.
	if err == nil {
		err = chargeValue(r.ctx, &r.ops[i], &result)
	}
	r.answers[i], r.answered[i] = node.Answer{Index: i, Result: result, Err: err}, true
	if r.pending--; r.pending == 0 {
		r.done <- struct{}{} // under the lock, because the request may be reused as soon as the lock is released
	}
}

// abandon returns the responses received so far. The other operations fail with the error of ctx.
func (r *request) abandon(ctx context.Context) []node.Answer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.abandoned = true; r.pending == 0 {
		<-r.done
	}
	for i, answered := range r.answered {
		if answered {
			continue
		}
		err := ctx.Err()
		if retry.Writes(&r.ops[i]) {
			err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
		}
		r.answers[i] = node.Answer{Index: i, Err: err}
	}
	return r.answers
}
