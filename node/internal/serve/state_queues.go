package serve

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

const (
	maxQueued = 1 << 16 // programs in one queue
	maxTurn   = 256     // programs in one turn
)

// queues holds the programs that are waiting. A queue exists only while a task is working on it.
type queues struct {
	shards atomic.Pointer[[256]queueShard] // allocated for the first program, because most simulated servers see none
}

type queueShard struct {
	count  atomic.Int32 // number of queues; lets single writes skip the lock when it is 0
	mu     sync.Mutex
	byName map[string]*queue
}

// queue holds the programs of one hash tag, or of one key without a tag.
type queue struct {
	shard   *queueShard
	name    []byte // the key of the tag's journal, or the key without a tag
	place   ring.ID
	tagged  bool
	waiting []*job   // guarded by shard.mu
	latch   tagLatch // makes turns and single writes alternate on a key without a tag

	// Only the task that works on the queue uses these.
	alone     int   // the number of programs at the front that must each have a turn of their own
	conflicts int   // number of consecutive turns that had to be discarded
	last      *turn // for a key without a tag, the turn that has committed but not ended yet
}

// shardIndex returns a byte of the ring position that is the same for all keys of a tag.
func shardIndex(place ring.ID) byte { return place[5] }

// add appends a program to the queue with that name. If the queue is new, add returns it, and the caller must work on
// it until release succeeds. ok is false if the queue is full.
func (qs *queues) add(name []byte, tagged bool, j *job) (created *queue, ok bool) {
	if qs.shards.Load() == nil {
		qs.shards.CompareAndSwap(nil, new([256]queueShard))
	}
	shard := &qs.shards.Load()[shardIndex(j.place)]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	q := shard.byName[string(name)]
	if q == nil {
		if shard.byName == nil {
			shard.byName = make(map[string]*queue)
		}
		q = &queue{shard: shard, name: name, place: j.place, tagged: tagged}
		shard.byName[string(name)], created = q, q
		shard.count.Add(1)
	}
	if len(q.waiting) >= maxQueued {
		return nil, false
	}
	q.waiting = append(q.waiting, j)
	return created, true
}

// latchOf returns the latch of a key without a tag, or nil if the key has no queue.
func (qs *queues) latchOf(place ring.ID, key []byte) *tagLatch {
	shards := qs.shards.Load()
	if shards == nil || shards[shardIndex(place)].count.Load() == 0 {
		return nil
	}
	shard := &shards[shardIndex(place)]
	shard.mu.Lock()
	defer shard.mu.Unlock()
	if q := shard.byName[string(key)]; q != nil {
		return &q.latch
	}
	return nil
}

// take removes and returns the programs for the next turn.
func (q *queue) take() (jobs []*job) {
	n := maxTurn
	if q.alone > 0 {
		n, q.alone = 1, q.alone-1
	}
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	n = min(n, len(q.waiting))
	jobs, q.waiting = q.waiting[:n:n], q.waiting[n:]
	return jobs
}

// putBack puts programs back at the front of the queue.
func (q *queue) putBack(jobs []*job) {
	if len(jobs) > 0 {
		q.shard.mu.Lock()
		defer q.shard.mu.Unlock()
		q.waiting = slices.Concat(jobs, q.waiting)
	}
}

func (q *queue) empty() bool {
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	return len(q.waiting) == 0
}

// release removes the queue if it is empty, and reports whether it did.
func (q *queue) release() bool {
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	if len(q.waiting) > 0 {
		return false
	}
	delete(q.shard.byName, string(q.name))
	q.shard.count.Add(-1)
	return true
}

// keyRound holds the queues of keys without a tag whose turns are to share one round of messages.
type keyRound struct {
	mu    sync.Mutex
	todo  []*queue
	ready []*turn // turns that have run and are waiting for their commit
}

// next adds t, unless it is nil, to the turns that are ready to commit. It returns the next queue to run, and the
// number of other queues and turns that running it would delay. When no queue is left, it returns the ready turns
// instead.
func (r *keyRound) next(t *turn) (q *queue, left int, ready []*turn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t != nil {
		r.ready = append(r.ready, t)
	}
	if len(r.todo) == 0 {
		ready, r.ready = r.ready, nil
		return nil, 0, ready
	}
	q, r.todo = r.todo[0], r.todo[1:]
	return q, len(r.todo) + len(r.ready), nil
}
