package owner

import (
	"slices"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A new ring has no replicas yet that could elect an owner. Its founding servers all know the same list of virtual
// nodes, so each of them computes the ideal ring of that list. They store the same promises, with epoch 1, as if every
// virtual node had already won an election.

// Found stores the promises of a new ring, and makes this server the owner of its ranges.
//
// Found does nothing if the server already has promises, which happens if it was killed after an earlier call. The
// server may have promised newer ballots since then, so its virtual nodes have to win ordinary elections.
func (o *Owner) Found(members kv.Membership) error {
	hasVoted := func(promise kv.Promise) bool { return !promise.None() }
	if slices.ContainsFunc(o.replica.Promises.Within(ring.FullArc()), hasVoted) {
		return nil
	}
	o.replica.Founds.Store(true)
	defer o.replica.Founds.Store(false)
	if err := o.replica.Store.SetBirth(replica.FoundersBirth); err != nil {
		return err
	}
	promises := o.KeptIn(members)
	first, err := o.replica.Store.List(ring.FullArc(), kv.Cursor{}, 1)
	if err != nil {
		return err
	}
	var since uint64
	o.replica.Founder.Store(len(first) == 0)
	// The records come from an earlier ring, for example through a backup. No server remembers the requests that wrote
	// them, so Range.Since cannot be 0.
	if len(first) > 0 {
		o.replica.Clock.ExpiryTime()
		since = max(o.replica.Clock.Last.Load(), 1)
	}
	var owned []*Range
	for _, promise := range promises {
		if n, err := o.ring.Node(promise.Settled.Owner); err == nil {
			owned = append(owned, &Range{
				Node: o.Nodes[n.Index], Arc: promise.Arc, Ballot: promise.Settled, Group: promise.Group,
				Refs: kv.RefsOf(promise.Group), Writes: new(env.Latch), Since: since,
			})
		}
	}
	if err := o.replica.Store.SetDeeds(nil, promises); err != nil {
		return err
	}
	o.replica.Promises.Load(promises)
	o.neighbors.establish()
	o.Ranges.take(&o.replica.Promises, owned...)
	return nil
}

// KeptIn computes the ideal ring of the given members. It returns a promise for each key range of that ring that has
// this server as a replica.
func (o *Owner) KeptIn(m kv.Membership) (promises []kv.Promise) {
	seen := make(map[int]bool)
	for _, own := range o.ring.Nodes {
		at := m.Find(own.Self.ID)
		for back := range min(o.Config.Successors+1, len(m.Refs)) {
			i := (at - back + len(m.Refs)) % len(m.Refs)
			if seen[i] {
				continue
			}
			seen[i] = true
			promise := o.promiseIn(m, i)
			if slices.ContainsFunc(promise.Group, func(m kv.Member) bool { return m.Process == o.ring.Nodes[0].Self.ID }) {
				promises = append(promises, promise)
			}
		}
	}
	return promises
}

// promiseIn returns the promise that every replica stores for the key range of the virtual node m.Refs[i].
func (o *Owner) promiseIn(m kv.Membership, i int) kv.Promise {
	n := len(m.Refs)
	view := ring.View{Self: m.Refs[i], Pred: m.Refs[(i+n-1)%n]}
	for next := range min(o.Config.Successors, n-1) {
		view.Succs = append(view.Succs, m.Refs[(i+1+next)%n])
	}
	ballot := kv.Ballot{Epoch: 1, Owner: view.Self.ID}
	promise := kv.Promise{Arc: view.Arc(), Promised: ballot, Settled: ballot, Filled: ballot}
	for _, r := range view.Group(o.Config.Replicas) {
		promise.Group = append(promise.Group, kv.Member{Process: m.Lowest(r.Addr), Birth: replica.FoundersBirth, Addr: r.Addr})
	}
	return promise
}
