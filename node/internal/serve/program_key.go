package serve

import (
	"time"

	"github.com/chordkv/chord/node/kv"
)

// This file runs the programs on keys without a tag. Programs for many such keys arrive in one message, just as single
// writes do. One task runs their turns in sequence and then commits all of them together, so that they share their
// messages to the replicas. That is called a round.

// handOff is how long a slow turn may delay the rest of its round before another task takes the rest over.
const handOff = 2 * time.Millisecond

// startRound starts a task that gives each queue one turn.
func (s *Server) startRound(queues []*queue) {
	if len(queues) > 0 {
		r := &keyRound{todo: queues}
		s.Runtime.Go(func() { s.runRound(r) })
	}
}

// runRound runs the turns that are left in a round, and commits those that are ready. Several tasks may call it.
func (s *Server) runRound(r *keyRound) {
	q, others, ready := r.next(nil)
	stop := func() {}
	if others > 0 {
		stop = s.Runtime.AfterFunc(handOff, func() { s.runRound(r) })
	}
	// Bound: each iteration takes one of the round's queues.
	for q != nil {
		q, _, ready = r.next(s.runKeyTurn(q))
	}
	stop()
	if len(ready) == 0 {
		return
	}
	ops := make([]kv.Op, len(ready))
	for i, t := range ready {
		ops[i] = t.op
	}
	s.serveAll(s.Context, ops, func(i int) *authority { return &ready[i].by }, func(answers []kv.Answer) {
		var out replies
		next := make([]*queue, len(answers))
		for i, a := range answers {
			t := ready[a.Index]
			t.reply(&out, a.Result.Acks, a.Err)
			t.queue.last, next[i] = t, t.queue
		}
		out.flush()
		s.startRound(next) // on another task, because ending a turn may block
	})
}

// runKeyTurn ends the previous turn of a queue and runs the next one. It returns that turn, which has locked the
// queue's latch and is ready to commit. If the queue has become empty, runKeyTurn releases it and returns nil.
func (s *Server) runKeyTurn(q *queue) *turn {
	if q.last != nil {
		q.last.end()
		q.last = nil
		q.latch.unlock()
	}
	// Bound: each iteration answers programs, or counts toward maxConflicts.
	for {
		released := q.release()
		if released {
			return nil
		}
		locked := s.lockFor(q, &q.latch)
		if !locked {
			continue
		}
		t := s.newTurn(q)
		ready := t.run(nil)
		if ready {
			return t
		}
		t.end()
		q.latch.unlock()
	}
}

// lockFor locks a latch for the next turn of a queue. If that takes too long, it fails the programs of that turn and
// reports false.
func (s *Server) lockFor(q *queue, latch *tagLatch) bool {
	err := s.lockTag(latch)
	if err != nil {
		var out replies
		for _, j := range q.take() {
			out.fail(j, err)
		}
		out.flush()
	}
	return err == nil
}
