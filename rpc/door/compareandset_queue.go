package door

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
)

// casQueues combines the programs of several clients on the same keys into one commit. While a batch is in flight,
// later programs queue up and form the next batch. A list that many clients share therefore costs one round of messages
// for each batch, not for each client.
type casQueues struct {
	mu      sync.Mutex
	waiting map[casQueueKey][]*casProgram // has an entry while a batch is in flight
}

type casQueueKey struct {
	keys     string
	blocking bool // blocking pops have their own queue, because a batch runs until the latest deadline of its programs
}

type casBatch struct {
	programs []*casProgram
	panics   Tasks
}

// maxCASBatch limits the programs in a batch.
const maxCASBatch = 256

// share runs p in the next batch of its keys. It reports whether that batch had other programs.
func (q *casQueues) share(c *casCommitter, p *casProgram) bool {
	at := casQueueKey{string(bytes.Join(c.known, []byte{0})), revisions(p.ctx) != nil}
	b := q.enter(at, p)
	if b == nil {
		p.err = fmt.Errorf("%w: %w", ErrBusy, p.ctx.Err())
		return false
	}
	if b.programs[0] == p {
		func() {
			defer q.leave(at, b)
			defer b.panics.Catch()
			c.commitAll(b.programs)
		}()
	}
	b.panics.Check()
	return len(b.programs) > 1
}

// enter waits until p is in a batch. If p is the first program, it must lead the batch. Otherwise the batch is done.
// enter returns nil if the context of p ends first.
func (q *casQueues) enter(at casQueueKey, p *casProgram) *casBatch {
	q.mu.Lock()
	queue, busy := q.waiting[at]
	if !busy {
		q.waiting[at] = nil
		q.mu.Unlock()
		return &casBatch{programs: []*casProgram{p}}
	}
	p.batch = make(chan *casBatch, 1)
	q.waiting[at] = append(queue, p)
	q.mu.Unlock()
	select {
	case b := <-p.batch:
		return b
	case <-p.ctx.Done():
	}
	q.mu.Lock()
	i := slices.Index(q.waiting[at], p)
	if i >= 0 {
		q.waiting[at] = slices.Delete(q.waiting[at], i, i+1)
	}
	q.mu.Unlock()
	if i >= 0 {
		return nil
	}
	return <-p.batch // its batch has started
}

// leave wakes the programs of a finished batch and starts the next one.
func (q *casQueues) leave(at casQueueKey, done *casBatch) {
	for _, p := range done.programs[1:] {
		p.batch <- done
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	queue := q.waiting[at]
	if len(queue) == 0 {
		delete(q.waiting, at)
		return
	}
	n := min(len(queue), maxCASBatch)
	q.waiting[at] = slices.Clone(queue[n:])
	queue[0].batch <- &casBatch{programs: queue[:n]}
}
