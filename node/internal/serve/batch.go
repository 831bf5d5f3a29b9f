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

// ServeAll implements Process.ServeAll. It executes operations on keys that this server owns, and never forwards them.
func (s *Server) ServeAll(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	if cache := s.Events.Cache; cache != nil {
		cache.AdmitAll(ctx, ops, answer, s.serveAdmitted)
		return
	}
	s.serveAdmitted(ctx, ops, answer)
}

// serveAdmitted executes client operations that the kv.Cache, if there is one, has admitted.
func (s *Server) serveAdmitted(ctx context.Context, ops []kv.Op, answer func([]kv.Answer)) {
	s.serveAll(ctx, ops, func(int) *authority { return nil }, answer)
}

// serveAll rejects the operations whose keys this server does not own, queues the programs, and runs the remaining
// operations in batches. by returns the authority of an operation, which is nil if the operation comes from a client.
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
			list := append(make([]owned, 0, len(ops)-i), o)
			batches = append(batches, &batch{server: s, keyRange: o.keyRange, ops: list, deliver: answer})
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

// batch is a list of operations that the owner executes together, so that they share their messages to the replicas. A
// batch contains only reads, only plain writes, only conditional operations, or a single transaction. All of its
// operations have the same consistency level and the same replica set.
type batch struct {
	server   *Server
	keyRange *owner.Range      // of the first operation; all others have the same replica set
	ops      []owned           // sorted by key range once run has started
	deliver  func([]kv.Answer) // passes answers to the caller of ServeAll
	ready    []kv.Answer       // answers for the next call of deliver
}

// owned is an operation on a key that this server owns. It records the key range, and thus the ballot, under which the
// operation was admitted, and the resources that the operation holds.
type owned struct {
	*kv.Op
	place    ring.ID // the key's position on the ring
	index    int     // position in the list that was passed to ServeAll
	server   *Server
	node     *owner.Node // the virtual node that owns the key range
	keyRange *owner.Range
	began    uint64 // start of the operation, for the self-check; see Env.Turn
	inFlight bool   // the operation is a write that replica.Underway counts

	heldBytes    int  // bytes that the operation's value takes up in Server.largeReads
	holdsRequest bool // other attempts of the same request must wait; see enterRequest

	stuckFirst bool // the operation is a first attempt that checkArrival has turned into a retry

	latch *tagLatch  // the latch that the operation has entered, or nil
	by    *authority // nil if the operation comes from a client
}

// release frees everything that the operation holds, and lets the operations that were waiting for it proceed.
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

// releaseLarge returns bytes to the memory limit for large values, and resumes the postponed reads that now fit.
func (s *Server) releaseLarge(bytes int) {
	for _, b := range s.largeReads.release(bytes) {
		s.Runtime.Go(b.read)
	}
}

// mayHold reports whether a read may keep the value that it has read from the local store, and counts a large value
// against the memory limit. If it reports false, the caller must drop both the value and the read. The read then runs
// again, in a batch of its own, when memory is available.
func (b *batch) mayHold(o *owned, value []byte) bool {
	if len(value) < largeValue || o.heldBytes > 0 {
		return true
	}
	o.heldBytes = len(value)
	return b.server.largeReads.hold(o.heldBytes, func() *batch {
		return &batch{server: b.server, keyRange: o.keyRange, ops: []owned{*o}, deliver: b.deliver}
	})
}

// accepts reports whether an operation can join the batch. exchanges is true if one message can carry the records of
// several key ranges.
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

// run executes the batch. Some operations may be answered on other tasks after run has returned, but a batch that
// consists of a single write is always answered first.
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

// enterOrWait passes each operation to the function enter, and keeps the operation in the batch if enter reports true.
// Every other operation has to wait, by calling the function await. It waits in a new batch on a separate task, so that
// it does not delay the others.
func (b *batch) enterOrWait(enter func(*Server, *owned) bool, await func(*Server, *owned) error) {
	// A single write waits on this task, because Server.serve expects its answer when run returns.
	alone := len(b.ops) == 1 && !b.ops[0].Reads()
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

// answer ends an operation, and buffers its result until the next call of flush.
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

// flush delivers the buffered results.
func (b *batch) flush() {
	if len(b.ready) > 0 {
		b.deliver(b.ready)
		b.ready = b.ready[:0]
	}
}

// refuse fails all operations of the batch.
func (b *batch) refuse(err error) {
	for i := range b.ops {
		b.answer(&b.ops[i], kv.Result{}, err)
	}
	b.flush()
}
