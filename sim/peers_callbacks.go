package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file implements contract.Callbacks, and holds the caller to that contract. It reads the arguments only when their
// message leaves, clears each list whose validity has ended, and fails the world if a callback blocks.

// callbackCounts shows the tests which paths a run has taken.
type callbackCounts struct {
	Exchanges, Fetches, Confirms, Forwards int // calls of the four methods
	HeldLazy, HeldGathered                 int // calls that had to wait
	Merged                                 int // exchanges that shared the message of an earlier one
	Overdue                                int // messages that a timer sent
	Flushes                                int // calls of Flush
	NotStarted                             int // calls that failed without entering a queue
}

// StartExchange is the callback form of Exchange.
func (p hostPeers) StartExchange(ctx context.Context, to node.Member, parts []node.Part, mayWait bool, done func([]node.PartAnswer)) {
	p.h.w.callbacks.Exchanges++
	s := &started{ctx: ctx, pace: paceAtOnce, to: to, parts: parts, done: done}
	if mayWait {
		s.pace = paceLazy
	}
	for i := range parts {
		s.bytes += replicaRequestSize(parts[i].By, parts[i].Records, nil)
	}
	s.fail = func(err error) { done(slices.Repeat([]node.PartAnswer{{Err: err}}, len(parts))) }
	s.run = func() { p.exchangeAll(append([]*started{s}, s.merged...)) }
	p.h.startCall(laneOf(MethodApply, to.Addr), s)
}

// Flush sends the messages that StartExchange holds for the server at addr.
func (p hostPeers) Flush(addr string) {
	if p.h.Running() {
		p.h.w.callbacks.Flushes++
		p.h.sendHeld(MethodApply, addr)
	}
}

// exchangeAll sends exchanges in one message, so that the replica stores them with one sync.
func (p hostPeers) exchangeAll(calls []*started) {
	var parts []node.Part
	for _, s := range calls {
		parts = append(parts, s.parts...)
	}
	rest := p.exchange(calls[0].ctx, calls[0].to, parts)
	for _, s := range calls {
		answers := slices.Clip(rest[:len(s.parts)])
		rest = rest[len(answers):]
		p.h.callBack(s, func() { s.done(answers) })
		if !slices.ContainsFunc(answers, func(a node.PartAnswer) bool { return a.Err != nil }) {
			clear(answers)
		}
	}
}

// StartFetch is the callback form of Fetch without a ballot.
func (p hostPeers) StartFetch(ctx context.Context, to node.Member, wants []node.Want, done func([]node.Found, error)) {
	p.h.w.callbacks.Fetches++
	s := &started{ctx: ctx, pace: paceGathered, bytes: replicaRequestSize(node.Ballot{}, nil, wants)}
	s.fail = func(err error) { done(nil, err) }
	s.run = func() {
		a, err := p.roundTrip(ctx, MethodFetch, refOf(to), dataRequest{member: to, wants: slices.Clone(wants)})
		p.h.callBack(s, func() { done(a.found, err) })
		clear(a.found)
	}
	p.h.startCall(laneOf(MethodFetch, to.Addr), s)
}

// StartConfirm is the callback form of Confirm.
func (p hostPeers) StartConfirm(ctx context.Context, to node.Member, ranges []node.OwnedRange, done func([]bool, error)) {
	p.h.w.callbacks.Confirms++
	s := &started{ctx: ctx, pace: paceAtOnce}
	s.fail = func(err error) { done(nil, err) }
	s.run = func() {
		a, err := p.roundTrip(ctx, MethodFetch, refOf(to), dataRequest{member: to, ranges: slices.Clone(ranges)})
		p.h.callBack(s, func() { done(a.refused, err) })
		clear(a.refused)
	}
	p.h.startCall(laneOf(MethodFetch, to.Addr), s)
}

// StartAll is the callback form of DoAll, for the operations with the given indexes.
func (p hostPeers) StartAll(
	ctx context.Context, timeout time.Duration, to ring.Ref, ops []node.Op, indexes []int,
	answer func(i int, r node.Result, err error),
) bool {
	p.h.w.callbacks.Forwards++
	ctx, _ = p.h.w.withTimeout(ctx, p.h.truly(timeout)) // it has no timer to release
	s := &started{ctx: ctx, pace: paceGathered}
	indexes = slices.Clone(indexes)
	own := make([]node.Op, len(indexes))
	for n, i := range indexes {
		own[n] = ops[i]
		s.bytes += len(ops[i].Key) + len(ops[i].Value)
	}
	s.fail = func(err error) {
		for _, i := range indexes {
			answer(i, node.Result{}, err)
		}
	}
	s.run = func() {
		p.doAll(ctx, to, own, func(n int, r node.Result, err error) {
			p.h.callBack(s, func() { answer(indexes[n], r, err) })
		})
	}
	p.h.startCall(laneOf(MethodDo, to.Addr), s)
	return true
}
