package overlay

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// errTooManyForwards is the error of a process that is forwarding maxForwards queries: alive, but there are other ways.
var errTooManyForwards = errors.New("too many concurrent lookups")

// maxForwards bounds the queries that a process forwards at a time.
const maxForwards = 1024

// Forward is Process.Forward.
func (o *Overlay) Forward(node ring.ID, q kv.Query) error {
	n, _, err := o.hosted(node)
	if err != nil {
		return err
	}
	if len(q.Hops) == 0 || len(q.Hops) > o.Config.MaxHops {
		return fmt.Errorf("%w: a forwarded lookup must have between 1 and %d hops, but has %d", kv.ErrInvalid, o.Config.MaxHops, len(q.Hops))
	}
	inFlight := o.sending.Add(1)
	if inFlight > maxForwards {
		o.sending.Add(-1)
		return errTooManyForwards
	}
	// Only an accepted query is recorded. Otherwise a later copy of a refused query would be dropped as a duplicate.
	duplicate := o.recentQueries().testAndSet(q.Number, node)
	if duplicate {
		o.sending.Add(-1)
		return nil
	}
	o.Runtime.Go(func() {
		defer o.sending.Add(-1)
		o.forward(o.Context, n, q)
	})
	return nil
}

// forward is one step of find_successor in [ToN] Fig. 5, in its recursive form. It sends a query from the local node n
// to the first next hop that accepts it. If a local node owns the identifier, or if no next hop is left, forward
// responds to the originator instead.
func (o *Overlay) forward(ctx context.Context, n *Node, q kv.Query) {
	here := len(q.Hops) - 1 // the hop that brought the query to n
	q.Hops = append(make([]kv.Hop, 0, len(q.Hops)+1), q.Hops...)
	named := q.Last // the sender named n as the owner; onward sets q.Last for the next node
	for range o.Config.MaxAttempts {
		owner, next := o.nextRecursiveHop(n, named, &q)
		if here >= 0 {
			q.Hops[here].Covered = q.Last
		}
		if next.IsZero() || len(q.Hops) == o.Config.MaxHops {
			o.answer(ctx, kv.Arrival{Number: q.Number, Owner: owner, Hops: q.Hops}, q.Asker)
			return
		}
		q.Hops = append(q.Hops, kv.Hop{Node: next.Ref, Via: next.via})
		began := o.Runtime.Now()
		err := o.callForward(ctx, next.Ref, q)
		if err == nil || ctx.Err() != nil {
			return
		}
		failed := &q.Hops[len(q.Hops)-1]
		failed.RTT = o.Runtime.Now().Sub(began)
		failed.Err = kv.ErrPassedOver
	}
	o.answer(ctx, kv.Arrival{Number: q.Number, Hops: q.Hops}, q.Asker)
}

// nextRecursiveHop returns the node next to which a query goes on from n. If next is zero, owner is the view of the owner, or
// zero if there is no way on. onward notes in q.Last whether next is the owner, as far as this process knows. If the
// sender has named n as the owner, but n is not, the query goes on to n's predecessor, as in Walk.confirm.
func (o *Overlay) nextRecursiveHop(n *Node, named bool, q *kv.Query) (owner ring.View, next lead) {
	avoid := q.Avoid()
	if named {
		v := n.Snap.Load().View
		switch {
		case v.Arc().Contains(q.ID):
			return v, lead{}
		case slices.Contains(avoid, v.Pred.ID) || q.Back() > maxBack:
			return ring.View{}, lead{} // n may own it by now, or there are shorter ways: the asker goes on iteratively
		}
		return ring.View{}, lead{v.Pred, ring.ViaPredecessor}
	}
	step := o.localStep(q.ID, avoid)
	q.Last = step.Covered
	if step.Covered && o.Config.PlainLookups {
		return ring.View{Self: step.Nodes[0], Pred: o.lastBefore(q.ID)}, lead{}
	}
	nodes, via := step.Nodes, o.neighborVia
	if !step.Covered {
		nodes, via = o.SuspectsLast(nodes), step.Via
	}
	for _, next := range nodes {
		if next.Addr != o.Address {
			return ring.View{}, lead{next, via(next)}
		}
		if v, err := o.Neighbors(next.ID); err == nil && v.Arc().Contains(q.ID) {
			return v, lead{}
		}
	}
	return ring.View{}, lead{}
}

// answer tells the asker, the process that has sent the query. If that gets no answer, it looks the owner up itself.
func (o *Overlay) answer(ctx context.Context, a kv.Arrival, asker string) {
	if asker == o.Address {
		_ = o.Arrived(a)
		return
	}
	_ = o.CallRing(ctx, ring.Ref{Addr: asker}, func(ctx context.Context) error {
		return o.Peers.Arrived(ctx, ring.Ref{Addr: asker}, a)
	})
}

// Arrived is Process.Arrived.
func (o *Overlay) Arrived(a kv.Arrival) error {
	if len(a.Hops) > o.Config.MaxHops {
		return fmt.Errorf("%w: a forwarded lookup must have between 1 and %d hops, but has %d", kv.ErrInvalid, o.Config.MaxHops, len(a.Hops))
	}
	if deliver := o.Contacts.arrived(a.Number); deliver != nil {
		deliver(a)
	}
	return nil
}

// queries is where RoundTrips has how long the answers to queries take, in the place of an address: no peer has it.
const queries = ""

// queryTimeout returns how long to wait for the answer to a query, by how long earlier answers took. The limit is
// 2*RingTimeout, because a query takes as many messages as a few round trips.
func (o *Overlay) queryTimeout() time.Duration {
	most := 2 * o.Config.RingTimeout
	if e := o.RoundTrips.Of(queries); e != 0 {
		return min(e.Mean()+max(4*e.Dev(), o.Config.MinTimeout), most)
	}
	return most
}

// query looks the owner of id up recursively, and returns its view and the hops. The view is zero if the query was
// lost on its way, or found no owner; then the hops are those that are known.
func (o *Overlay) query(ctx context.Context, id ring.ID) (owner ring.View, hops []kv.Hop) {
	waiting, cancel := o.Runtime.WithTimeout(ctx, o.queryTimeout())
	defer cancel()
	q := kv.Query{Number: o.Runtime.Uint64(), ID: id, Asker: o.Address}
	defer func() { _ = o.Contacts.arrived(q.Number) }() // forget the query: nobody waits for it any more
	began := o.Runtime.Now()
	var a kv.Arrival
	err := o.Runtime.Await(waiting, func(wake func()) {
		o.Contacts.await(q.Number, func(got kv.Arrival) {
			a = got
			wake()
		})
		o.Runtime.Go(func() { o.forward(waiting, o.Nodes[0], q) })
	})
	if ctx.Err() == nil {
		o.RoundTrips.Observe(queries, o.Runtime.Now().Sub(began))
	}
	if err != nil {
		return ring.View{}, nil // a late answer may be writing a at this moment
	}
	if !a.Owner.Arc().Contains(id) {
		a.Owner = ring.View{}
	}
	return a.Owner, a.Hops
}

// recentQueries returns the memory of forwarded queries, which it makes when the first one comes.
func (o *Overlay) recentQueries() *recentQueries {
	if m := o.forwarded.Load(); m != nil {
		return m
	}
	o.forwarded.CompareAndSwap(nil, new(recentQueries))
	return o.forwarded.Load()
}

// recentQueries remembers the queries that went through this process lately, each until another takes its place. If a node
// seems not to take a query, the sender sends it to another node as well, so that there may be two copies. Where
// they meet, one ends. So a process forwards a query at most once for each of its nodes, whatever the number of
// copies.
type recentQueries [64]atomic.Uint64

// testAndSet reports whether a query has been at a node already, and remembers that it was there.
func (m *recentQueries) testAndSet(number uint64, node ring.ID) bool {
	number ^= binary.BigEndian.Uint64(node[:])
	return m[number%uint64(len(m))].Swap(number) == number
}
