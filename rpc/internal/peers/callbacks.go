package peers

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Callbacks is for use by package node, which passes the node.Peers that it was given. If that is p itself, the result
// has forms of the most frequent RPCs that do not block. Otherwise the result is nil, so that a type that embeds Peers
// still sees every RPC. The result's methods are not part of the API.
func (p *Peers) Callbacks(given node.Peers) any {
	if given != node.Peers(p) {
		return nil
	}
	return callbacks{p}
}

// callbacks implements the interface of the same name in package node/internal/env, which states the contract. In the
// common case, the caller's goroutine writes the request, and the goroutine that reads the reply runs the callback.
// Rare cases, such as errors and transfers that need several messages, use a goroutine.
type callbacks struct{ p *Peers }

// StartExchange is the callback form of Exchange.
func (c callbacks) StartExchange(ctx context.Context, to node.Member, parts []node.Part, done func([]node.PartAnswer)) {
	calls := make([]*wire.ReplicaCall, len(parts))
	bytes := make([]int, len(parts))
	complete := len(parts) > 0
	for i := range parts {
		calls[i], bytes[i] = partCall(to, &parts[i])
		complete = complete && len(calls[i].Records) == len(parts[i].Records)
	}
	if !complete {
		go func() { done(c.p.Exchange(ctx, to, parts)) }()
		return
	}
	answers := make([]node.PartAnswer, len(parts))
	r, err := c.p.acquire(to.Addr)
	if err != nil {
		for i := range answers {
			answers[i].Err = err
		}
		go done(answers)
		return
	}
	var answered atomic.Int32
	call := func(i int) (*wire.ReplicaCall, int) { return calls[i], bytes[i] }
	r.replica.Start(ctx, time.Time{}, link.AtOnce, len(calls), call, func(i int, reply *wire.ReplicaReply, err error) {
		answers[i] = c.p.partAnswer(r, to, calls[i], reply, err)
		n := answered.Add(1)
		if int(n) == len(answers) {
			done(answers)
			r.release()
		}
	})
}

// StartFetch is the callback form of Fetch without a ballot. wants must not be empty.
func (c callbacks) StartFetch(ctx context.Context, to node.Member, wants []node.Want, done func([]node.Found, error)) {
	call, n, bytes := fetchCall(wire.Terms{To: to}, wants)
	c.start(ctx, link.Gathered, call, bytes, func(reply *wire.ReplicaReply, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(foundIn(reply, to, n))
	})
}

// StartConfirm is the callback form of Confirm. The call is not held, because the owner already combines its reads.
func (c callbacks) StartConfirm(ctx context.Context, to node.Member, ranges []node.OwnedRange, done func([]bool, error)) {
	call := &wire.ReplicaCall{Terms: wire.Terms{To: to}, Ranges: ranges}
	c.start(ctx, link.AtOnce, call, wire.ItemOverhead*len(ranges), func(reply *wire.ReplicaReply, err error) {
		if err != nil {
			done(nil, err)
			return
		}
		done(reply.Refused, nil)
	})
}

// start is the callback form of callReplica.
func (c callbacks) start(
	ctx context.Context, pace link.Pace, call *wire.ReplicaCall, bytes int, done func(*wire.ReplicaReply, error),
) {
	r, err := c.p.acquire(call.Terms.To.Addr)
	if err != nil {
		go done(nil, err)
		return
	}
	only := func(int) (*wire.ReplicaCall, int) { return call, bytes }
	r.replica.Start(ctx, time.Time{}, pace, 1, only, func(_ int, reply *wire.ReplicaReply, err error) {
		done(reply, c.p.replyError(r, reply, err))
		r.release()
	})
}

// StartAll is the callback form of DoAll. The operations fail after the timeout, or when ctx ends.
func (c callbacks) StartAll(
	ctx context.Context, timeout time.Duration, to ring.Ref, ops []node.Op, answer func(i int, r node.Result, err error),
) {
	now := time.Now()
	until := now.Add(timeout)
	if deadline, ok := ctx.Deadline(); ok && deadline.Before(until) {
		until = deadline
	}
	var r *remote
	if len(ops) > 0 && !hasLargeProgram(ops) {
		r, _ = c.p.acquire(to.Addr) // DoAll reports the error
	}
	if r == nil {
		go func() {
			ctx, cancel := context.WithDeadline(ctx, until)
			defer cancel()
			c.p.DoAll(ctx, to, ops, answer)
		}()
		return
	}
	f := &forwarded{p: c.p, remote: r, ctx: ctx, until: until, ops: ops, answer: answer}
	calls := make([]wire.OpCall, len(ops))
	millis := millisWithin(until.Sub(now))
	r.ops.Start(ctx, until, link.Gathered, len(ops), func(i int) (*wire.OpCall, int) {
		call := &calls[i]
		call.Node, call.Timeout, call.Op, call.Direct = to.ID, millis, ops[i], true
		return call, opBytes(&ops[i])
	}, f.replied)
}

func hasLargeProgram(ops []node.Op) bool {
	for i := range ops {
		if wire.LargeProgram(&ops[i]) {
			return true
		}
	}
	return false
}

// forwarded is the state of one call of StartAll.
type forwarded struct {
	p        *Peers
	remote   *remote // released with the last answer
	ctx      context.Context
	until    time.Time
	ops      []node.Op
	answer   func(i int, r node.Result, err error)
	answered atomic.Int32
}

// replied converts the outcome of the call for operation i.
func (f *forwarded) replied(i int, reply *wire.OpReply, err error) {
	if err != nil {
		f.finish(i, node.Result{}, f.p.explain(f.remote, err))
		return
	}
	result, err := wire.ResultOf(f.remote.addr, &f.ops[i], reply)
	if err == nil && reply.Ticket != 0 {
		go f.claim(i, result, reply.Ticket)
		return
	}
	f.finish(i, result, err)
}

// claim completes a result whose value was too large for a batch.
func (f *forwarded) claim(i int, result node.Result, ticket uint64) {
	ctx, cancel := context.WithDeadline(f.ctx, f.until)
	defer cancel()
	result, err := f.remote.conn.Claim(ctx, result, ticket)
	f.finish(i, result, err)
}

func (f *forwarded) finish(i int, result node.Result, err error) {
	f.answer(i, result, err)
	n := f.answered.Add(1)
	if int(n) == len(f.ops) {
		f.remote.release()
	}
}
