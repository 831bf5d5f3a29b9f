package door

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/base/deadline"
	"github.com/chordkv/chord/internal/contract/recycle"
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

	// reusesOps is set if Each is known not to use an operation after it has answered it.
	reusesOps bool

	mu      sync.Mutex
	waiting []*request
	leading bool // a goroutine is about to send the waiting requests
}

// Do executes an operation as part of a batch and returns the result. It does not retry.
func (b *Batcher) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r := b.newRequest()
	r.op[0] = op
	r.init(ctx, r.op[:], r.answer[:])
	if op.Kind == node.OpProgram && revisions(ctx) != nil {
		b.executeAlone(ctx, r)
	} else {
		b.execute(ctx, r)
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
	b.execute(ctx, r)
	b.recycle(r)
	return answers
}

func (b *Batcher) newRequest() *blockingRequest {
	if r, ok := b.idle.Get().(*blockingRequest); ok {
		return r
	}
	return newBlockingRequest()
}

// recycle keeps a request for reuse, unless a late response could reach its next user.
func (b *Batcher) recycle(r *blockingRequest) {
	if !r.abandoned {
		r.op[0], r.answer[0] = node.Op{}, node.Answer{}
		b.idle.Put(r)
	}
}

// execute adds a request to the next batch, and waits until its answers are set.
func (b *Batcher) execute(ctx context.Context, r *blockingRequest) {
	if leads := b.enqueue(&r.request); leads {
		// Other connections are likely to submit now, especially those that became readable in the same poll. Yielding
		// lets them join this batch, and costs little if there are none.
		runtime.Gosched()
		b.sendAll(b.dequeueAll())
	}
	r.wait(ctx)
}

// executeAlone executes a request that must stop as soon as its caller gives up; see [Revise]. Such a request cannot
// share a batch, because the operations of a batch share one deadline and are canceled together.
func (b *Batcher) executeAlone(ctx context.Context, r *blockingRequest) {
	requests := []*request{&r.request}
	bounded, release := batchContext(requests)
	defer release()
	own, cancel := context.WithCancel(bounded)
	defer cancel()
	b.send(own, cancel, requests)
	r.wait(ctx)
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

// batch is the operations of one call of Batcher.Each.
type batch struct {
	ops     []node.Op
	slots   []answerSlot // one for each operation
	pending atomic.Int32 // unanswered operations, and the call itself
	cancel  context.CancelFunc
	reused  bool // see Batcher.reusesOps

	answer func(i int, r node.Result, err error) // the method deliver
}

var (
	batches     recycle.Values[batch]
	answerSlots recycle.Slices[answerSlot]
)

// sendAll starts requests as one batch.
func (b *Batcher) sendAll(requests []*request) {
	ctx, cancel := batchContext(requests)
	b.send(ctx, cancel, requests)
}

// send starts the operations of all requests that are not abandoned yet. It calls cancel after the last response.
func (b *Batcher) send(ctx context.Context, cancel context.CancelFunc, requests []*request) {
	n := 0
	for _, r := range requests {
		n += len(r.ops)
	}
	all := batches.Get()
	if all.answer == nil {
		all.answer = all.deliver
	}
	all.ops, all.slots = recycle.Ops.Get(n)[:0], answerSlots.Get(n)[:0]
	all.cancel, all.reused = cancel, b.reusesOps
	for _, r := range requests {
		r.mu.Lock()
		if !r.abandoned {
			all.ops = append(all.ops, r.ops...)
			for i := range r.ops {
				all.slots = append(all.slots, answerSlot{r, i})
			}
		}
		r.mu.Unlock()
	}
	all.pending.Store(int32(len(all.ops) + 1))
	if len(all.ops) > 0 {
		b.Each(ctx, all.ops, all.answer)
	}
	all.release()
}

func (b *batch) deliver(i int, r node.Result, err error) {
	b.slots[i].deliver(b.slots[i].i, &r, err)
	b.release()
}

// release ends the batch once it has been called for each operation, and once more.
func (b *batch) release() {
	pending := b.pending.Add(-1)
	if pending > 0 {
		return
	}
	b.cancel()
	if b.reused {
		recycle.Ops.Put(b.ops)
	}
	answerSlots.Put(b.slots)
	b.ops, b.slots, b.cancel = nil, nil, nil
	batches.Put(b)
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
