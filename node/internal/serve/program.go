package serve

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A program is a list of Redis commands, such as LPOP or a script, that runs at the owner of its keys. The owner queues
// programs by hash tag. One task at a time takes the programs that are waiting in a queue, passes them to the
// kv.Runner, commits the result and replies. One such cycle is a turn (turn.go).
//
// A key without a tag has a queue of its own, and each of its turns commits with one conditional write
// (program_key.go). A turn of a tag may use several keys, and then commits through a journal (program_tag.go).
// retry_program.go explains why a retried program takes effect only once.

// runner holds the arguments of SetRunner.
type runner struct {
	run      kv.Runner
	outdated func(addr string) bool
}

// SetRunner implements Process.SetRunner.
func (s *Server) SetRunner(run kv.Runner, outdated func(addr string) bool) {
	s.runner.Store(&runner{run, outdated})
}

// job is a program that waits for its reply.
type job struct {
	owned
	from    *caller
	arrived time.Time // set only for a retry
}

// age returns the time since the first attempt of a retried program, including its wait in the queue.
func (j *job) age() time.Duration { return j.Age + kv.Elapsed(j.arrived, j.server.Steady()) }

// caller is the call of ServeAll or Serve that has submitted a program.
type caller struct {
	ctx     context.Context // once it has ended, the caller's programs no longer start
	deliver func([]kv.Answer)
}

// journalOf returns the key of the journal for a key's tag. It returns nil if the key has no tag, or if the ring does
// not place keys by their tags.
func (s *Server) journalOf(key []byte) []byte {
	if s.Placement() != ring.BySlot {
		return nil
	}
	return kv.JournalOf(key)
}

// enqueue adds programs to their queues, and starts a task for the queues that were idle. It does not block.
func (s *Server) enqueue(jobs []job) {
	s.Pace.Served.Add(uint64(len(jobs)))
	var refused replies
	var keys []*queue
	for i := range jobs {
		j := &jobs[i]
		if j.Retry {
			j.arrived = s.Steady()
		}
		name, tagged := j.Key, false
		if journal := s.journalOf(j.Key); journal != nil {
			name, tagged = journal, true
		}
		q, ok := s.queues.add(name, tagged, j)
		switch {
		case !ok:
			refused.fail(j, errlike.New(kv.ErrConsistency, "%d programs are already waiting for this key or hash tag", maxQueued))
		case q == nil: // a task is already working on the queue
		case tagged:
			s.Runtime.Go(func() { s.drainTag(q) })
		default:
			keys = append(keys, q)
		}
	}
	refused.flush()
	s.startRound(keys)
}

// serveProgram queues one program and waits for its reply. If ctx ends first, the outcome is unknown.
func (s *Server) serveProgram(ctx context.Context, o owned) (kv.Result, error) {
	collected := newBatchAnswers(1)
	ended := s.Runtime.Await(ctx, func(wake func()) {
		collected.wake = wake
		s.enqueue([]job{{owned: o, from: &caller{ctx, collected.putAll}}})
	})
	a := collected.end(func(int) error { return fmt.Errorf("%w: %w", kv.ErrUnknown, ended) })[0]
	return a.Result, a.Err
}

// replies collects answers, so that those for one caller are delivered together.
type replies struct {
	to      *caller
	answers []kv.Answer
}

// add buffers the answer to a program. If the buffer holds the answers for another caller, it delivers those first.
func (r *replies) add(j *job, a kv.Answer) {
	if j.from != r.to {
		r.flush()
	}
	a.Index = j.index
	r.to = j.from
	r.answers = append(r.answers, a)
}

// succeed answers a program with its reply. fresh is false if the reply comes from a receipt.
func (r *replies) succeed(j *job, reply []byte, acks int, fresh bool) {
	r.add(j, kv.Answer{Result: kv.Result{Value: reply, Acks: acks, Fresh: fresh, Owner: j.node.Self, Arc: j.keyRange.Arc}})
}

// fail answers a program with an error. Senders take ErrInvalid and ErrCondition as proof that no attempt of a request
// has had an effect. The first attempt of a retried program may still be in flight, so fail adds ErrUnknown to those
// errors.
func (r *replies) fail(j *job, err error) {
	retriedWrite := j.Retry && j.Floor != 0
	claimsNoEffect := errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrCondition)
	if retriedWrite && claimsNoEffect && !errors.Is(err, kv.ErrUnknown) {
		err = fmt.Errorf("%w: %w", kv.ErrUnknown, err)
	}
	r.add(j, kv.Answer{Err: fmt.Errorf("%s on %q: %w", j.Kind, j.Key, err)})
}

// flush delivers the buffered answers.
func (r *replies) flush() {
	if len(r.answers) > 0 {
		r.to.deliver(r.answers)
		r.answers = r.answers[:0]
	}
}
