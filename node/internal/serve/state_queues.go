package serve

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	maxQueued = 1 << 16 // jobs in one queue
	maxTurn   = 1024    // jobs that one turn chooses from

	queueShards = 16
	maxSpare    = 16 // unused queues that a shard keeps
)

// queues holds the jobs that wait for a turn. A queue exists only while it has work, and is then either in the loop or
// in a turn.
type queues struct {
	shards   atomic.Pointer[[queueShards]queueShard] // allocated on first use, because most simulated servers see no write
	watching atomic.Bool                             // a timer is about to call Server.failStuck
	checks   atomic.Uint32                           // the calls of failStuck
}

type queueShard struct {
	mu    sync.Mutex
	byKey map[ring.ID]*queue // by the key's ring position
	byTag map[string]*queue
	busy  []*queue // the queues that have had to keep a job waiting, for takeStuck
	spare []*queue
}

// queue holds the jobs of one hash tag, or of one key.
type queue struct {
	shard   *queueShard
	key     []byte  // the key, or the key of the tag's journal
	place   ring.ID // of key
	tagged  bool
	waiting []*job  // guarded by shard.mu
	first   [1]*job // backs waiting, because most queues get only one job
	listed  bool    // in shard.busy; guarded by shard.mu
	checks  int     // calls of takeStuck since the last turn began; guarded by shard.mu
	resumed bool    // the jobs at the front have been put back; guarded by shard.mu

	// Only the current turn uses the remaining fields.
	alone     int   // the number of jobs at the front that must each have a turn of their own
	conflicts int   // number of consecutive turns that had to be discarded
	unended   *turn // a turn whose outcome the Runner has not been told yet

	unwritten *turn      // a turn whose journal has committed, and whose keys the next turn must write
	stalled   bool       // the next turn must write those keys before any program runs
	finished  kv.Version // of the tag's journal, if all of its keys have been written and it must still be deleted
	entered   *env.Latch // makes an election wait for that deletion; see turn.leaveAfterJournal
}

// add appends a job to its queue. If the queue is new, add returns it, and the caller must pass it to the loop. ok is
// false if the queue is full.
func (qs *queues) add(j *job) (created *queue, ok bool) {
	if qs.shards.Load() == nil {
		qs.shards.CompareAndSwap(nil, new([queueShards]queueShard))
	}
	shards := qs.shards.Load()
	shard := &shards[int(j.place[5])%len(shards)] // that byte of the position is the same for all keys of a tag
	shard.mu.Lock()
	defer shard.mu.Unlock()
	var q *queue
	switch {
	case mutant.TurnsOverlap.On():
	case j.tagged:
		q = shard.byTag[string(ring.Tag(j.Key))]
	default:
		q = shard.byKey[j.place]
	}
	if q == nil {
		q = shard.create(j)
		created = q
	} else if !q.listed {
		q.listed = true
		shard.busy = append(shard.busy, q)
	}
	if len(q.waiting) >= maxQueued {
		return nil, false
	}
	q.waiting = append(q.waiting, j)
	return created, true
}

// create adds an empty queue for a job. The caller holds the lock.
func (s *queueShard) create(j *job) *queue {
	if s.byKey == nil {
		s.byKey = make(map[ring.ID]*queue)
		s.byTag = make(map[string]*queue)
	}
	var q *queue
	if n := len(s.spare); n > 0 {
		q, s.spare = s.spare[n-1], s.spare[:n-1]
	} else {
		q = &queue{shard: s}
	}
	q.key, q.place, q.tagged = j.Key, j.place, j.tagged
	q.waiting = q.first[:0]
	if !j.tagged {
		s.byKey[j.place] = q
		return q
	}
	q.key = kv.JournalOf(j.Key)
	q.place = ring.BySlot.Of(q.key)
	s.byTag[string(ring.Tag(q.key))] = q
	return q
}

// take removes the jobs of the next turn. Those are the local reads, and the jobs that are like the first other job.
// Each kind of job therefore gets its turn, however many jobs of other kinds arrive. A single job is returned in one.
//
// Jobs that were put back have already overtaken the other kinds, so no further job joins them past those. A Runner
// that always stops early would otherwise keep programs at the front forever.
func (q *queue) take(one *[1]*job) (reads, jobs []*job) {
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	q.checks = 0
	n := min(len(q.waiting), maxTurn)
	if q.alone > 0 || (n > 0 && q.waiting[0].kind == checkpointing) {
		n = min(n, 1)
		q.alone = max(q.alone-1, 0)
	}
	mayOvertake := !q.resumed
	q.resumed = false
	var left []*job
	jobs = q.waiting[:0:n]
	if n == 1 { // the list may be q.first, which is reused when the queue is
		jobs = one[:0]
	}
	for _, j := range q.waiting[:n] {
		switch {
		case j.kind == localRead:
			reads = append(reads, j)
		case len(jobs) == 0, j.joins(jobs[0]) && (mayOvertake || len(left) == 0):
			jobs = append(jobs, j)
		default:
			left = append(left, j)
		}
	}
	q.waiting = q.waiting[n-len(left):]
	copy(q.waiting, left)
	return reads, slices.Clip(jobs)
}

// joins reports whether a job can share a turn with the turn's first job.
func (j *job) joins(first *job) bool {
	return j.kind == first.kind && j.Level == first.Level && j.kind != transaction && j.kind != checkpointing
}

// takeRetries removes and returns the waiting retries of the given requests.
func (q *queue) takeRetries(requests map[kv.RequestID]kv.Result) (retries []*job) {
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(j *job) bool {
		_, found := requests[j.Request]
		if found && j.Retry {
			retries = append(retries, j)
		}
		return found && j.Retry
	})
	return retries
}

// putBack puts jobs back at the front of the queue.
func (q *queue) putBack(jobs []*job) {
	if len(jobs) > 0 {
		q.shard.mu.Lock()
		defer q.shard.mu.Unlock()
		q.waiting, q.resumed = slices.Concat(jobs, q.waiting), true
	}
}

// putLast puts jobs at the end of the queue.
func (q *queue) putLast(jobs []*job) {
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	q.waiting = append(q.waiting, jobs...)
}

// release removes the queue if it has no work left, and reports whether it did. The caller must not use it afterward.
func (q *queue) release() bool {
	if q.unended != nil || q.unwritten != nil || !q.finished.IsZero() {
		return false
	}
	q.shard.mu.Lock()
	defer q.shard.mu.Unlock()
	if len(q.waiting) > 0 {
		return false
	}
	if q.listed {
		q.shard.busy = slices.DeleteFunc(q.shard.busy, func(other *queue) bool { return other == q })
	}
	if q.tagged {
		delete(q.shard.byTag, string(ring.Tag(q.key)))
	} else {
		delete(q.shard.byKey, q.place)
	}
	if s := q.shard; len(s.spare) < maxSpare {
		*q = queue{shard: s}
		s.spare = append(s.spare, q)
	}
	return true
}

// stuckChecks is the number of calls of takeStuck after which a queue without a new turn counts as stuck.
const stuckChecks = 5

// takeStuck removes and returns the jobs that wait in stuck queues, except for programs. It also reports whether any
// queue must be checked again.
func (s *queueShard) takeStuck() (stuck []*job, busy bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range s.busy {
		q.checks++
		if q.checks < stuckChecks {
			continue
		}
		var programs []*job
		for _, j := range q.waiting {
			if j.Kind == kv.OpProgram {
				programs = append(programs, j)
			} else {
				stuck = append(stuck, j)
			}
		}
		q.waiting = programs
	}
	return stuck, len(s.busy) > 0
}

// idle reports whether no job is waiting or in a turn.
func (qs *queues) idle() bool {
	shards := qs.shards.Load()
	for i := 0; shards != nil && i < len(shards); i++ {
		if !shards[i].empty() {
			return false
		}
	}
	return true
}

func (s *queueShard) empty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.byKey)+len(s.byTag) == 0
}
