package serve

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/live"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file contains the owner's loop. Every write waits in the queue of its key, or of its hash tag if it has one. The
// loop works in rounds. A round gives one turn (turn.go) to each queue that has work, and then sends the records of all
// those turns to the replicas as one batch (batch.go).
//
// Safety rests on the queues alone: a queue has one turn at a time, and a turn ends only when its records have been
// committed or have failed (mutant.TurnsOverlap). Rounds exist for speed. A message costs far more than a record in it,
// so the next round normally waits until the previous batch has committed, and the writes that arrive in the meantime
// share the next batch. There are two exceptions, so that the loop neither stalls nor stays on one processor:
//
//   - If a full round is waiting, it starts at once, on another task.
//   - If a round takes long, because of a script, a disk or a replica, the loop stops waiting for it, and takes back
//     the turns that have not begun.
//
// state_hold.go describes the one case in which an idle loop does not start a round at once. A small round may also
// yield the processor first; see runRound.
//
// See docs/decisions/0037-the-owners-loop.md.

const (
	// roundSize is the largest number of turns in a round.
	roundSize = 128
	// smallRound is the number of turns below which a round gains from more turns; see loop.expectsMore.
	smallRound = 32
	// tickInterval is the time between two checks for slow rounds. A round is slow once two checks have seen it.
	tickInterval = 3 * time.Millisecond
)

// sharesTag reports whether a key can be part of a transaction, and therefore shares a queue with the other keys of its
// hash tag. Pages and stored replies have a tag too, but a turn writes them while it holds that tag's queue.
func (s *Server) sharesTag(key []byte) bool {
	if len(ring.Tag(key)) == len(key) || s.Placement() != ring.BySlot {
		return false
	}
	kind := keyspace.KindOf(key)
	return kind != keyspace.Page && kind != keyspace.Reply
}

// enqueue adds jobs to their queues, and passes the queues that were idle to the loop. It does not block.
func (s *Server) enqueue(jobs []*job) {
	if len(jobs) == 0 {
		return
	}
	out := outbox{server: s}
	ready := make([]*queue, 0, roundSize/4)
	divided := jobs[0].from.divided
	for _, j := range jobs {
		created, ok := s.queues.add(j)
		if !ok {
			out.fail(j, errlike.New(kv.ErrConsistency, "%d operations are already waiting for this key or hash tag", maxQueued))
		}
		if created != nil {
			ready = append(ready, created)
		}
	}
	if len(ready) < len(jobs) {
		s.watchQueues()
	}
	if len(ready) > 0 || s.loop.forwarding.Load() { // a job may have joined a queue that is held
		s.proceed(s.loop.arrive(ready, divided))
	}
	out.flush()
}

// watchQueues arranges for a call of failStuck.
func (s *Server) watchQueues() {
	if s.queues.watching.CompareAndSwap(false, true) {
		s.Runtime.AfterFunc(s.Config.ReplicaTimeout/(stuckChecks-1), s.failStuck)
	}
}

// transferSlowdown is how many times longer operations may wait during a slow transfer. With the default timeout, they
// then wait for as long as a write can live.
const transferSlowdown = 15

// failStuck fails the operations that have waited for ReplicaTimeout behind one turn, because of a long script or a
// disk that hangs. Programs stay in their queues, because their senders have timeouts of their own.
func (s *Server) failStuck() {
	s.queues.watching.Store(false)
	check := s.queues.checks.Add(1)
	if s.Peers.Transferring() && check%transferSlowdown != 0 { // the turn may just be sending a large value
		s.watchQueues()
		return
	}
	out := outbox{server: s}
	defer out.flush()
	shards := s.queues.shards.Load()
	for i := range shards {
		stuck, busy := shards[i].takeStuck()
		if busy {
			s.watchQueues()
		}
		for _, j := range stuck {
			out.fail(j, j.unstarted(kv.ErrQueued))
		}
	}
}

// unstarted returns the error for a job that has not been evaluated. That is refusal, unless the job's request may have
// had another attempt.
func (j *job) unstarted(refusal error) error {
	version, _ := j.server.replica.Requests().Find(j.Request)
	if j.Retry || !version.IsZero() {
		return fmt.Errorf("%w: another attempt of this request may still be in flight", kv.ErrUnknown)
	}
	return refusal
}

// schedule passes queues that need a turn to the loop. If landed is not nil, the loop no longer waits for that round.
func (s *Server) schedule(ready []*queue, landed *round) { s.proceed(s.loop.add(ready, landed)) }

// proceed does what the loop asks for.
func (s *Server) proceed(next loopAction) {
	if next.start {
		s.Runtime.Go(s.runRound)
	}
	if next.tick {
		s.Runtime.AfterFunc(tickInterval, s.tick)
	}
}

// tick relieves the rounds that are slow.
func (s *Server) tick() {
	slow, next := s.loop.tick()
	s.proceed(next)
	for _, r := range slow {
		s.relieve(r)
	}
}

// relieve lets the loop continue without a round. The turn that is running, if any, stays with the round's task. The
// turns that have run are sent now, and those that have not begun go to the next round.
func (s *Server) relieve(r *round) {
	todo, executed := r.steal()
	if len(executed) > 0 {
		s.Runtime.Go(func() { s.dispatch(executed, nil) })
	}
	s.schedule(todo, r)
}

// runRound executes the turns of one round, and then starts their commits.
func (s *Server) runRound() {
	if s.loop.expectsMore.Load() {
		// Go runs the task that was woken last before all others, including those that are about to enqueue writes.
		live.YieldProcessor()
	}
	r, next := s.loop.begin()
	s.proceed(next)
	// CatchUp fails only if the server has stopped, and the turns then find that it owns no key.
	_ = s.replica.Clock.CatchUp(s.Context)
	if r.several {
		s.prefetch(r)
	}
	out := outbox{server: s}
	q, executed := r.next(nil)
	// Bound: each iteration takes one of the round's queues.
	for q != nil {
		t := s.runTurn(q, r, &out)
		out.flush()
		q, executed = r.next(t)
	}
	s.dispatch(executed, r)
}

// prefetch lets the CPU cache misses of a round's first reads overlap.
func (s *Server) prefetch(r *round) {
	keys := r.keys()
	s.replica.Prefetch(len(keys), func(i int) (ring.ID, []byte) { return keys[i].Place, keys[i].Key })
	keyLists.Put(keys)
}

// dispatch starts everything that executed turns are waiting for, and lets the turns share their messages. If r is not
// nil, the loop waits for that round until the records have committed. dispatch blocks while the local store syncs.
func (s *Server) dispatch(turns []*turn, r *round) {
	commits := make([]*commit, 0, len(turns))
	var confirms []confirmable
	var gathers []*job
	for _, t := range turns {
		commits = append(commits, t.commits...)
		confirms = append(confirms, t.confirms...)
		gathers = append(gathers, t.gathers...)
	}
	if len(confirms) > 0 {
		s.confirm(confirms)
	}
	if len(gathers) > 0 {
		for _, group := range s.groupJobs(gathers) {
			s.Runtime.Go(func() { s.gather(group) })
		}
	}
	s.replicate(commits, r)
}
