package overlay

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Lookup is Process.Lookup.
func (o *Overlay) Lookup(ctx context.Context, id ring.ID) (kv.Lookup, error) {
	return o.LookupBy(ctx, kv.Iterative, id)
}

// LookupBy is Process.LookupBy.
func (o *Overlay) LookupBy(ctx context.Context, style kv.Style, id ring.ID) (kv.Lookup, error) {
	w := o.walk(id)
	defer w.end()
	if style == kv.Recursive && o.recursionHelps(id) {
		owner, hops := o.query(ctx, id)
		if !owner.Self.IsZero() {
			return kv.Lookup{ID: id, Owner: owner, Hops: hops}, nil
		}
		w.Hops = append(w.Hops, hops...)
		w.avoid = (&kv.Query{Hops: hops}).Avoid()
	}
	w.start(ring.Ref{})
	owner, err := w.resolve(ctx)
	return kv.Lookup{ID: id, Owner: owner, Hops: slices.Clone(w.Hops)}, err
}

// recursionHelps reports whether a recursive lookup of id is possible and could be faster than an iterative one. If the
// routing table names the owner, both styles take one round trip.
func (o *Overlay) recursionHelps(id ring.ID) bool {
	return o.Present() == nil && len(o.Contacts.Consult((*Roster).Owners, id)) == 0
}

// Locate is Lookup without the hops. It begins at the process via, a Ref without ID, or, if that is zero, here.
func (o *Overlay) Locate(ctx context.Context, id ring.ID, via ring.Ref) (owner ring.View, err error) {
	w := o.walk(id)
	defer w.end()
	w.start(via)
	return w.findSuccessor(ctx)
}

// walks keeps the Walks of finished lookups, so that new ones can use the memory of their slices.
var walks = sync.Pool{New: func() any { return new(Walk) }}

func (o *Overlay) walk(id ring.ID) *Walk {
	w := walks.Get().(*Walk)
	w.overlay = o
	w.ID = id
	return w
}

func (w *Walk) end() {
	*w = Walk{leads: w.leads[:0], Hops: w.Hops[:0]}
	walks.Put(w)
}

// leadsCapacity and hopsCapacity are the capacities of Walk.open and Walk.Hops that most lookups in a large ring need.
const (
	leadsCapacity = 24
	hopsCapacity  = 8
)

// Walk is one lookup under way, of the owner of ID.
type Walk struct {
	overlay     *Overlay
	ID          ring.ID
	leads       []lead    // nodes to ask next, the best last
	avoid       []ring.ID // nodes that did not answer, or not soon, or know no way but through such nodes
	Dead        []ring.ID // those of avoid that did not answer within the full timeout
	patient     bool      // several nodes did not answer soon: all get the full timeout
	restarted   bool      // the walk has started over, because only nodes to avoid were left
	askedRoster bool      // the roster has named the owner once
	FromRoster  bool      // the candidates are from the roster: it may not know all nodes between them
	from        lead      // the node whose successor list covers ID; zero for an own node
	Hops        []kv.Hop
	entry       ring.Ref // the process to start over at; zero for the own nodes
}

// LookFor returns a lookup of the owner of id that has not begun.
func (o *Overlay) LookFor(id ring.ID) Walk { return Walk{overlay: o, ID: id} }

// start makes the walk begin at the process via, or at the own nodes if via is zero.
func (w *Walk) start(entry ring.Ref) {
	w.entry = entry
	if !entry.IsZero() {
		w.leads = append(w.leads, lead{entry, ring.ViaStart})
	}
}

// findSuccessor is find_successor in [ToN] Fig. 5, in its iterative form. It returns the view of the node that owns
// w.ID.
//
// Deviation: the paper returns the successor that the last node names. That successor may have failed, or a new node
// may have joined before it. findSuccessor therefore asks the presumed owner to confirm, and continues the lookup if it
// does not.
func (w *Walk) findSuccessor(ctx context.Context) (ring.View, error) {
	for range w.overlay.Config.MaxHops {
		candidates, err := w.Approach(ctx)
		if err != nil {
			return ring.View{}, err
		}
		owner, confirmed := w.confirm(ctx, candidates)
		if confirmed {
			return owner, nil
		}
	}
	return ring.View{}, fmt.Errorf("%w: the lookup gave up after %d hops", kv.ErrNoRoute, len(w.Hops))
}

// Approach is the loop of find_successor. It asks one node after another for its closest_preceding_node, until a node's
// successor list covers w.ID. It returns the candidates for the owner that this last node names, the most likely first.
//
// If none of the candidates turns out to be the owner, the caller can call Approach again to continue the lookup.
func (w *Walk) Approach(ctx context.Context) ([]ring.Ref, error) {
	w.FromRoster = false
	for len(w.Hops) < w.overlay.Config.MaxHops {
		if len(w.leads) == 0 {
			candidates, err := w.findLeads()
			if err != nil || len(candidates) > 0 {
				return candidates, err
			}
			continue
		}
		node := w.popLead()
		if slices.Contains(w.avoid, node.ID) {
			continue
		}

		step, err := w.askRoute(ctx, node)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			continue // the next lead is the best alternative to the failed node
		}
		if len(step.Nodes) == 0 {
			w.avoidDeadEnd(node)
			continue
		}

		// If all the nodes in this step fail, the lookup backtracks and asks this node for others.
		w.leads = append(w.leads, node)
		if step.Covered {
			w.from = node
			return step.Nodes, nil
		}
		w.pushCloser(node, step)
	}
	return nil, fmt.Errorf("%w: the lookup gave up after %d hops", kv.ErrNoRoute, len(w.Hops))
}
