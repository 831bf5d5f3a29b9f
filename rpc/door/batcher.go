package door

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/deadline"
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

	// idle holds requests for reuse. It is not global, because a request contains a channel, which must not travel from
	// one synctest bubble to another.
	idle sync.Pool

	mu      sync.Mutex
	waiting []*request
	leading bool // a goroutine is about to send the waiting requests
}

// request is the set of operations that one connection is waiting for.
type request struct {
	done chan struct{} // buffered

	mu        sync.Mutex
	ctx       context.Context // of the caller
	ops       []node.Op       // the caller's, so they are read only until the request is abandoned
	answers   []node.Answer   // Index is unanswered until the response has arrived
	pending   int
	abandoned bool // the caller has stopped waiting

	// The storage of a request that has one operation.
	op     [1]node.Op
	answer [1]node.Answer
}

const unanswered = -1

// Do executes an operation as part of a batch and returns the result. It does not retry.
func (b *Batcher) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r := b.newRequest()
	r.op[0] = op
	r.init(ctx, r.op[:], r.answer[:])
	if op.Kind == node.OpProgram && revisions(ctx) != nil {
		b.executeAlone(r)
	} else {
		b.execute(r)
	}
	result, err := r.answer[0].Result, r.answer[0].Err
	b.recycle(r)
	return result, err
}

// DoBatch implements [BatchRing]. It does not read ops after it has returned.
func (b *Batcher) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	if len(ops) == 0 {
		return nil
	}
	r, answers := b.newRequest(), make([]node.Answer, len(ops))
	r.init(ctx, ops, answers)
	b.execute(r)
	b.recycle(r)
	return answers
}

func (b *Batcher) newRequest() *request {
	if r, ok := b.idle.Get().(*request); ok {
		return r
	}
	return &request{done: make(chan struct{}, 1)}
}

// recycle keeps a request for reuse, unless a late response could reach its next user.
func (b *Batcher) recycle(r *request) {
	r.mu.Lock() // also waits until deliver has returned
	complete := r.pending == 0
	r.mu.Unlock()
	if complete {
		*r = request{done: r.done}
		b.idle.Put(r)
	}
}

func (r *request) init(ctx context.Context, ops []node.Op, answers []node.Answer) {
	r.ctx, r.ops, r.answers, r.pending = ctx, ops, answers, len(ops)
	for i := range answers {
		answers[i].Index = unanswered
	}
}

// execute adds a request to the next batch, and waits until its answers are set.
func (b *Batcher) execute(r *request) {
	if leads := b.enqueue(r); leads {
		// Other connections are likely to submit now, especially those that became readable in the same poll. Yielding
		// lets them join this batch, and costs little if there are none.
		runtime.Gosched()
		requests := b.dequeueAll()
		ctx, cancel := batchContext(requests)
		b.send(ctx, cancel, requests)
	}
	r.wait()
}

// executeAlone executes a request that must stop as soon as its caller gives up; see [Revise]. Such a request cannot
// share a batch, because the operations of a batch share one deadline and are canceled together.
func (b *Batcher) executeAlone(r *request) {
	requests := []*request{r}
	ctx, release := batchContext(requests)
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	b.send(ctx, cancel, requests)
	r.wait()
}

func (r *request) wait() {
	select {
	case <-r.done:
	case <-r.ctx.Done():
		r.abandon()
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

// send starts the operations of all requests that are not abandoned yet. It calls cancel after the last response.
func (b *Batcher) send(ctx context.Context, cancel context.CancelFunc, requests []*request) {
	n := 0
	for _, r := range requests {
		n += len(r.ops)
	}
	ops, slots := make([]node.Op, 0, n), make([]answerSlot, 0, n)
	for _, r := range requests {
		r.mu.Lock()
		if !r.abandoned {
			ops = append(ops, r.ops...)
			for i := range r.ops {
				slots = append(slots, answerSlot{r, i})
			}
		}
		r.mu.Unlock()
	}
	var pending atomic.Int64
	pending.Store(int64(len(ops)))
	b.Each(ctx, ops, func(i int, r node.Result, err error) {
		slots[i].deliver(slots[i].i, &r, err)
		if pending.Add(-1) == 0 {
			cancel()
		}
	})
}

// batchContext returns the context of a batch, which has the latest deadline of its requests.
func batchContext(requests []*request) (context.Context, context.CancelFunc) {
	latest := requests[0]
	for _, r := range requests[1:] {
		if endsLater(r.ctx, latest.ctx) {
			latest = r
		}
	}
	end, bounded := latest.ctx.Deadline()
	shared := deadline.Shared(latest.ctx)
	switch {
	case !bounded:
		return context.WithCancel(context.Background())
	case shared == nil:
		return context.WithDeadline(context.Background(), end)
	}
	return shared, func() {}
}

// endsLater reports whether a has a later deadline than b. No deadline is the latest of all.
func endsLater(a, b context.Context) bool {
	endA, boundedA := a.Deadline()
	endB, boundedB := b.Deadline()
	return boundedB && (!boundedA || endA.After(endB))
}

func (r *request) deliver(i int, result *node.Result, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.abandoned {
		return
	}
	a := &r.answers[i]
	a.Index, a.Result, a.Err = i, *result, err
	// The value is charged here, and dropped if refused, because the caller may not be scheduled for a long time.
	if err == nil {
		a.Err = chargeValue(r.ctx, &r.ops[i], &a.Result)
	}
	if r.pending--; r.pending == 0 {
		r.done <- struct{}{}
	}
}

// abandon fails the unanswered operations with the error of the caller's context.
func (r *request) abandon() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == 0 {
		<-r.done
		return
	}
	r.abandoned = true
	for i := range r.answers {
		if r.answers[i].Index != unanswered {
			continue
		}
		err := r.ctx.Err()
		if retry.Writes(&r.ops[i]) {
			err = fmt.Errorf("%w: %w", node.ErrUnknown, err)
		}
		r.answers[i] = node.Answer{Index: i, Err: err}
	}
}
