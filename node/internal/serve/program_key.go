package serve

import (
	"time"

	"github.com/chordkv/chord/node/kv"
)

// Programs on different keys without a tag arrive together, like single writes. One task runs their turns one after the
// other and commits all of them in one round of messages.

// handOff is how long the turns of a round wait for a slow one before another task takes them over.
const handOff = 2 * time.Millisecond

// startRound gives each queue one turn, on another task.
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
	// Bound: the queues of the round.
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
		s.startRound(next) // ending a turn may block
	})
}

// runKeyTurn ends the previous turn of a queue and runs the next. It returns that turn, which holds the queue's latch
// and is ready for its commit, or nil if it has released the queue.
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

// lockFor exclusive a latch for the next turn of a queue. If that takes too long, it fails the programs of that turn.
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
