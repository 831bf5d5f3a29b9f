package serve

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// ServeAll is Process.ServeAll.
func (s *Server) ServeAll(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	if cache := s.Events.Cache; cache != nil {
		cache.AdmitAll(ctx, ops, answer, s.serveAdmitted)
		return
	}
	s.serveAdmitted(ctx, ops, answer)
}

// serveAdmitted executes operations of clients that need not wait for a kv.Cache.
func (s *Server) serveAdmitted(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	s.serveAll(ctx, ops, func(int) *authority { return nil }, answer)
}

// serveAll implements ServeAll. by returns nil for the operations of clients.
func (s *Server) serveAll(ctx context.Context, ops []kv.Op, by func(i int) *authority, answer func([]kv.Answer)) {
	_, exchanges := s.Peers.(kv.Exchanger)
	var batches []*batch
	var refused []kv.Answer
	var programs []job
	var from *caller
	for i := range ops {
		o, err := s.admit(&ops[i], by(i))
		if err != nil {
			refused = append(refused, kv.Answer{Index: i, Err: err})
			continue
		}
		o.index = i
		if o.Kind == kv.OpProgram {
			if from == nil {
				from = &caller{ctx, answer}
				programs = make([]job, 0, len(ops)-i)
			}
			programs = append(programs, job{owned: o, from: from})
			continue
		}
		if b := slices.IndexFunc(batches, func(b *batch) bool { return b.accepts(&o, exchanges) }); b >= 0 {
			batches[b].ops = append(batches[b].ops, o)
		} else {
			batches = append(batches, &batch{server: s, keyRange: o.keyRange, ops: append(make([]owned, 0, len(ops)-i), o), deliver: answer})
		}
	}
	if len(refused) > 0 {
		answer(refused)
	}
	if len(programs) > 0 {
		s.enqueue(programs)
	}
	for i, b := range batches {
		if i < len(batches)-1 {
			s.Runtime.Go(b.run)
		} else {
			b.run()
		}
	}
}

// batch is a list of operations that the owner carries out together. All are reads, or all plain writes, or all
// conditional operations. They have one consistency level, and the same members keep their keys.
type batch struct {
	server   *Server
	keyRange *owner.Range      // of one of the operations; its group is that of all
	ops      []owned           // those of one range side by side, once run has begun
	deliver  func([]kv.Answer) // hands answers to the caller of ServeAll
	ready    []kv.Answer       // answers for the next call of deliver
}

// owned is an operation with the range that its key is in.
type owned struct {
	*kv.Op
	place    ring.ID // of the key
	index    int     // in the list that ServeAll was given
	server   *Server
	node     *owner.Node // the node that owns the range
	keyRange *owner.Range
	began    uint64 // see Env.Turn
	inFlight bool   // of a write: it is counted as under way

	heldBytes    int  // of its value, in Server.largeReads
	holdsRequest bool // other messages of its request wait for it

	stuckFirst bool // it is a first attempt that checkArrival has turned into a retry

	latch *tagLatch  // of its key's tag, which it has entered; nil: the key has none
	by    *authority // nil for the operation of a client
}

// settle notes that the operation is not under way any more.
func (o *owned) release() {
	if o.latch != nil {
		o.latch.leave()
		o.latch = nil
	}
	if o.inFlight {
		o.server.replica.Requests().Underway.End(o.place)
		o.inFlight = false
	}
	if o.holdsRequest {
		o.server.replica.Requests().Leave(o.Request)
		o.holdsRequest = false
	}
	if o.heldBytes > 0 {
		o.server.releaseLarge(o.heldBytes)
		o.heldBytes = 0
	}
}

// releaseLarge stops counting large values, and resumes the reads that now have room.
func (s *Server) releaseLarge(bytes int) {
	for _, b := range s.largeReads.release(bytes) {
		s.Runtime.Go(b.read)
	}
}

// mayHold reports whether a read may keep a value that it has read from the local store. If not, the caller must drop
// both the value and the read, which runs again in a batch of its own when there is room.
func (b *batch) mayHold(o *owned, value []byte) bool {
	if len(value) < largeValue || o.heldBytes > 0 {
		return true
	}
	o.heldBytes = len(value)
	return b.server.largeReads.hold(o.heldBytes, func() *batch {
		return &batch{server: b.server, keyRange: o.keyRange, ops: []owned{*o}, deliver: b.deliver}
	})
}

// accepts reports whether the batch can take in one more operation. exchanges says that a message may carry records of
// several ranges.
func (b *batch) accepts(o *owned, exchanges bool) bool {
	first := &b.ops[0]
	if first.Kind == kv.OpTxn || o.Kind == kv.OpTxn {
		return false
	}
	sameKind := first.Reads() == o.Reads() && first.Conditional() == o.Conditional()
	if !sameKind || first.Level != o.Level {
		return false
	}
	return b.keyRange == o.keyRange || (exchanges && kv.SameMembers(b.keyRange.Group, o.keyRange.Group, slices.Contains))
}

func (b *batch) run() {
	b.server.Pace.Served.Add(uint64(len(b.ops)))
	if b.ops[0].Kind == kv.OpTxn {
		b.txn()
		return
	}
	b.enterOrWait((*Server).enterTag, (*Server).awaitTag)
	b.enterOrWait((*Server).enterRequest, (*Server).awaitRequest)
	if len(b.ops) == 0 {
		return
	}
	slices.SortStableFunc(b.ops, func(x, y owned) int { return x.keyRange.Arc.Through.Compare(y.keyRange.Arc.Through) })
	for i := range b.ops {
		b.ops[i].began = b.server.Turn(b.ops[i].place)
	}
	if b.ops[0].Reads() {
		b.read()
	} else {
		b.write()
	}
}

// enterOrWait keeps the operations for which enter reports true. Each of the others calls await first, on a task of its own
// if it would hold up the batch.
func (b *batch) enterOrWait(enter func(*Server, *owned) bool, await func(*Server, *owned) error) {
	alone := len(b.ops) == 1 && !b.ops[0].Reads() // its caller waits for it
	kept := b.ops[:0]
	for i := range b.ops {
		o := &b.ops[i]
		entered := enter(b.server, o)
		switch {
		case entered:
			kept = append(kept, *o)
		case alone:
			if err := await(b.server, o); err != nil {
				b.answer(o, kv.Result{}, err)
			} else {
				kept = append(kept, *o)
			}
		default:
			late := &batch{server: b.server, keyRange: o.keyRange, ops: []owned{*o}, deliver: b.deliver}
			b.server.Runtime.Go(func() {
				if err := await(late.server, &late.ops[0]); err != nil {
					late.refuse(err)
					return
				}
				late.run()
			})
		}
	}
	b.ops = kept
	b.flush()
}

// answer keeps the outcome of an operation until flush delivers it.
func (b *batch) answer(o *owned, r kv.Result, err error) {
	o.release()
	if o.stuckFirst && errors.Is(err, kv.ErrForgotten) {
		err = errStuck
	}
	if err != nil {
		r = kv.Result{}
		err = fmt.Errorf("%s %q: %w", o.Kind, o.Name(), err)
	} else {
		r.Owner, r.Arc = o.node.Self, o.keyRange.Arc
	}
	if b.ready == nil {
		b.ready = make([]kv.Answer, 0, len(b.ops))
	}
	o.server.Saw(o.began, o.place, o.Op, &r, err)
	b.ready = append(b.ready, kv.Answer{Index: o.index, Result: r, Err: err})
}

// flush delivers the outcomes that are known so far.
func (b *batch) flush() {
	if len(b.ready) > 0 {
		b.deliver(b.ready)
		b.ready = b.ready[:0]
	}
}

// refuse answers all operations of the batch with an error.
func (b *batch) refuse(err error) {
	for i := range b.ops {
		b.answer(&b.ops[i], kv.Result{}, err)
	}
	b.flush()
}
