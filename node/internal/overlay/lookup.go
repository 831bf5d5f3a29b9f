package overlay

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Lookup finds the owner of id by an iterative lookup.
func (o *Overlay) Lookup(ctx context.Context, id ring.ID) (kv.Lookup, error) {
	return o.LookupBy(ctx, kv.Iterative, id)
}

// LookupBy finds the owner of id by a lookup of the given style. If a recursive lookup fails, an iterative lookup takes
// over and avoids the nodes that have failed.
func (o *Overlay) LookupBy(ctx context.Context, style kv.Style, id ring.ID) (kv.Lookup, error) {
	w := o.walk(id)
	defer w.end()
	if style == kv.Recursive && o.recursionHelps(id) {
		owner, hops := o.query(ctx, id)
		if !owner.Self.IsZero() {
			o.CountHops(hops)
			return kv.Lookup{ID: id, Owner: owner, Hops: hops}, nil
		}
		w.Hops = append(w.Hops, hops...)
		w.avoid = (&kv.Query{Hops: hops}).Avoid()
	}
	w.start(ring.Ref{})
	owner, err := w.resolve(ctx)
	if err == nil {
		o.CountHops(w.Hops)
	}
	return kv.Lookup{ID: id, Owner: owner, Hops: slices.Clone(w.Hops)}, err
}

// CountHops reports the length of a successful lookup to OnLookup. As in the simulator, a failed RPC is not a hop.
func (o *Overlay) CountHops(hops []kv.Hop) {
	if o.OnLookup == nil {
		return
	}
	answered := 0
	for i := range hops {
		if hops[i].Err == nil {
			answered++
		}
	}
	o.OnLookup(answered)
}

// recursionHelps reports whether a recursive lookup of id is possible and could be faster than an iterative one. If the
// routing table names the owner, both styles take one round trip.
func (o *Overlay) recursionHelps(id ring.ID) bool {
	return o.Present() == nil && len(o.Contacts.Consult((*Roster).Owners, id)) == 0
}

// Locate finds the owner of id by an iterative lookup, and does not report the hops. If via is zero, the lookup starts
// at the local nodes. Otherwise it starts at the server via, which is a Ref with only an address.
func (o *Overlay) Locate(ctx context.Context, id ring.ID, via ring.Ref) (owner ring.View, err error) {
	w := o.walk(id)
	defer w.end()
	w.start(via)
	return w.findSuccessor(ctx)
}

// walks holds finished Walks, so that later lookups can reuse their slices.
var walks = sync.Pool{New: func() any { return new(Walk) }}

// walk returns a Walk from the pool. The caller must call end when the lookup has finished.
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

// The initial capacities of Walk.leads and Walk.Hops are enough for most lookups in a large ring.
const (
	leadsCapacity = 24
	hopsCapacity  = 8
)

// Walk is the state of one iterative lookup, which searches for the owner of ID. It is a depth-first search: the lookup
// asks the best node of the latest response, and falls back on earlier responses when nodes fail.
type Walk struct {
	overlay     *Overlay
	ID          ring.ID
	leads       []lead    // a stack of nodes to ask; the best is last
	avoid       []ring.ID // nodes that were dead or late, or that know no usable next hop
	Dead        []ring.ID // the avoided nodes that have failed, and were not merely late
	patient     bool      // every RPC waits the full timeout, instead of skipping a late node
	restarted   bool      // the lookup has used its one restart; see restartPatiently
	askedRoster bool      // the routing table has already been used to name the owner
	FromRoster  bool      // the current candidates come from the routing table, which may lack nodes
	from        lead      // the last node that has named candidates in response to an RPC; zero if none has
	Hops        []kv.Hop
	entry       ring.Ref // the server at which the lookup starts; zero for the local nodes
}

// LookFor returns a new lookup for the owner of id, which starts at the local nodes. The caller drives it with Approach
// and Hop. Package serve does so to send an operation to the candidates directly, which saves the RPC that would
// confirm the owner.
func (o *Overlay) LookFor(id ring.ID) Walk { return Walk{overlay: o, ID: id} }

// start makes the lookup begin at the server entry, or at the local nodes if entry is zero.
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
// The node that is asked runs Overlay.Route, which leads to ring.State.Route.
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
