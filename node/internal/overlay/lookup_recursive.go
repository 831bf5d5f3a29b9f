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

// errTooManyForwards refuses a query. It does not mark this server as dead, so the sender simply tries another next
// hop.
var errTooManyForwards = errors.New("too many concurrent lookups")

// maxForwards limits the number of queries that a server forwards at the same time.
const maxForwards = 1024

// Forward handles a recursive query for a local node. It returns at once, and forwards the query in the background.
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
	here := len(q.Hops) - 1 // the hop that brought the query to n; -1 at the originator
	q.Hops = append(make([]kv.Hop, 0, len(q.Hops)+1), q.Hops...)
	named := q.Last // the sender presumes that n is the owner; nextRecursiveHop overwrites q.Last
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

// nextRecursiveHop decides where a query goes from n. It returns either the next hop or the owner's view. If both are
// zero, no route is left. It sets q.Last if the next hop is the presumed owner.
//
// If named is true, the sender has presumed that n is the owner. If n is not the owner, the query goes back to n's
// predecessor, as in Walk.confirm.
func (o *Overlay) nextRecursiveHop(n *Node, named bool, q *kv.Query) (owner ring.View, next lead) {
	avoid := q.Avoid()
	if named {
		v := n.Snap.Load().View
		switch {
		case v.Arc().Contains(q.ID):
			return v, lead{}
		// The predecessor has failed, or the query has gone back too far. The originator's iterative lookup handles both
		// cases.
		case slices.Contains(avoid, v.Pred.ID) || q.Back() > maxBack:
			return ring.View{}, lead{}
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

// answer sends the result of a query to its originator. A failure needs no handling, because the originator then times
// out and runs an iterative lookup.
func (o *Overlay) answer(ctx context.Context, a kv.Arrival, asker string) {
	if asker == o.Address {
		_ = o.Arrived(a)
		return
	}
	_ = o.CallRing(ctx, ring.Ref{Addr: asker}, func(ctx context.Context) error {
		return o.Peers.Arrived(ctx, ring.Ref{Addr: asker}, a)
	})
}

// Arrived handles the response to a recursive query of this server. It ignores a response that no lookup is waiting
// for.
func (o *Overlay) Arrived(a kv.Arrival) error {
	if len(a.Hops) > o.Config.MaxHops {
		return fmt.Errorf("%w: a forwarded lookup must have between 1 and %d hops, but has %d", kv.ErrInvalid, o.Config.MaxHops, len(a.Hops))
	}
	if deliver := o.Contacts.arrived(a.Number); deliver != nil {
		deliver(a)
	}
	return nil
}

// queries is the key under which RoundTrips tracks the latency of whole recursive lookups. No peer has this address.
const queries = ""

// queryTimeout returns how long to wait for the response to a query, based on the latency of earlier queries. The limit
// is twice RingTimeout, because a query crosses several servers.
func (o *Overlay) queryTimeout() time.Duration {
	most := 2 * o.Config.RingTimeout
	if e := o.RoundTrips.Of(queries); e != 0 {
		return min(e.Mean()+max(4*e.Dev(), o.Config.MinTimeout), most)
	}
	return most
}

// query runs a recursive lookup of id, and returns the owner's view and the hops. The view is zero if the query was
// lost or found no owner. In that case, the hops are incomplete or missing.
func (o *Overlay) query(ctx context.Context, id ring.ID) (owner ring.View, hops []kv.Hop) {
	waiting, cancel := o.Runtime.WithTimeout(ctx, o.queryTimeout())
	defer cancel()
	q := kv.Query{Number: o.Runtime.Uint64(), ID: id, Asker: o.Address}
	defer func() { _ = o.Contacts.arrived(q.Number) }() // unregister the query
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
		return ring.View{}, nil // do not read a, because a late response may be writing it
	}
	if !a.Owner.Arc().Contains(id) {
		a.Owner = ring.View{}
	}
	return a.Owner, a.Hops
}

// recentQueries returns the table of recently forwarded queries, which it allocates on first use.
func (o *Overlay) recentQueries() *recentQueries {
	if m := o.forwarded.Load(); m != nil {
		return m
	}
	o.forwarded.CompareAndSwap(nil, new(recentQueries))
	return o.forwarded.Load()
}

// recentQueries is a small hash table of the queries that this server has forwarded. A new entry overwrites an old one.
//
// If a node is slow to accept a query, the sender also sends the query to another node, so two copies may be in flight.
// Each copy could be duplicated again at every hop. A node therefore drops a query that it has already seen.
type recentQueries [64]atomic.Uint64

// testAndSet records that a query has visited a node, and reports whether that visit was already recorded.
func (m *recentQueries) testAndSet(number uint64, node ring.ID) bool {
	number ^= binary.BigEndian.Uint64(node[:])
	return m[number%uint64(len(m))].Swap(number) == number
}
