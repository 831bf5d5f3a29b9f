package serve

import (
	"errors"
	"fmt"
	"sync"

	"github.com/chordkv/chord/node/kv"
)

// answerBuffer is the number of answers that a buffer in answerBuffers has room for.
const answerBuffer = 128

var answerBuffers = sync.Pool{New: func() any { return new([answerBuffer]kv.Answer) }}

// outbox collects what a task has to pass on, so that answers for one caller are delivered together, and the queues
// whose turns have ended enter the loop together. Its owner must call flush before it blocks or ends.
type outbox struct {
	server  *Server
	to      *caller
	answers []kv.Answer
	ready   []*queue // queues that need another turn
	landed  *round   // a round that no longer delays the next one, or nil
}

// succeed answers a job with a result.
func (o *outbox) succeed(j *job, r kv.Result) {
	r.Owner, r.Arc = j.keyRange.Node.Self, j.keyRange.Arc
	if j.began != 0 {
		o.server.Saw(j.began, j.place, j.Op, &r, nil)
	}
	if j.sampled != 0 {
		o.server.Sampled(j.sampled)
	}
	o.add(j, kv.Answer{Result: r})
}

// fail answers a job with an error.
func (o *outbox) fail(j *job, err error) {
	if j.stuckFirst && errors.Is(err, kv.ErrForgotten) {
		err = errStuck
	}
	err = j.retryIfCache(err)
	if j.Kind != kv.OpProgram {
		err = fmt.Errorf("%s %q: %w", j.Kind, j.Name(), err)
		o.server.Saw(j.began, j.place, j.Op, &kv.Result{}, err)
		o.add(j, kv.Answer{Err: err})
		return
	}
	// Senders take ErrInvalid and ErrCondition as proof that no attempt of a request has had an effect. The first
	// attempt of a retried program may still be in flight.
	retriedWrite := j.Retry && j.Floor != 0
	claimsNoEffect := errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrCondition)
	if retriedWrite && claimsNoEffect && !errors.Is(err, kv.ErrUnknown) {
		err = fmt.Errorf("%w: %w", kv.ErrUnknown, err)
	}
	o.add(j, kv.Answer{Err: fmt.Errorf("%s on %q: %w", j.Kind, j.Key, err)})
}

// failAll answers jobs with the same error.
func (o *outbox) failAll(jobs []*job, err error) {
	for _, j := range jobs {
		o.fail(j, err)
	}
}

// add buffers an answer, and frees what its job holds.
func (o *outbox) add(j *job, a kv.Answer) {
	if j.reserved != nil {
		j.reserved.Release()
	}
	if j.heldBytes > 0 {
		o.server.releaseLarge(j.heldBytes)
		j.heldBytes = 0
	}
	if t := j.holds; t != nil {
		j.holds = nil
		t.partDone(o)
	}
	if j.from != o.to || len(o.answers) == answerBuffer {
		o.deliver()
		o.to = j.from
	}
	if o.answers == nil {
		o.answers = answerBuffers.Get().(*[answerBuffer]kv.Answer)[:0]
	}
	a.Index = j.index
	o.answers = append(o.answers, a)
}

// deliver passes the buffered answers to their caller.
func (o *outbox) deliver() {
	if len(o.answers) > 0 {
		o.to.deliver(o.answers)
		clear(o.answers)
		o.answers = o.answers[:0]
	}
}

// flush starts the next turns, and delivers the answers.
func (o *outbox) flush() {
	if len(o.ready) > 0 || o.landed != nil {
		o.server.schedule(o.ready, o.landed)
		o.ready, o.landed = o.ready[:0], nil
	}
	o.deliver()
	if o.answers != nil {
		answerBuffers.Put((*[answerBuffer]kv.Answer)(o.answers[:answerBuffer]))
		o.answers = nil
	}
}
