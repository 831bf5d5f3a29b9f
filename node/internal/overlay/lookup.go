package overlay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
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
	if style == kv.Recursive && o.Present() == nil && len(o.Contacts.Consult((*Roster).Owners, id)) == 0 {
		owner, hops := o.query(ctx, id)
		if !owner.Self.IsZero() {
			return kv.Lookup{ID: id, Owner: owner, Hops: hops}, nil
		}
		w.Hops, w.avoid = append(w.Hops, hops...), (&kv.Query{Hops: hops}).Avoid()
	}
	w.start(ring.Ref{})
	owner, err := w.resolve(ctx)
	return kv.Lookup{ID: id, Owner: owner, Hops: slices.Clone(w.Hops)}, err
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
	w.overlay, w.ID = o, id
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

// lead is a node that a lookup may ask, and how the lookup learned of it.
type lead struct {
	ring.Ref
	via ring.Via
}

// LookFor returns a lookup of the owner of id that has not begun.
func (o *Overlay) LookFor(id ring.ID) Walk { return Walk{overlay: o, ID: id} }

// start makes the walk begin at the process via, or at the own nodes if via is zero.
func (w *Walk) start(via ring.Ref) {
	if w.entry = via; !via.IsZero() {
		w.leads = append(w.leads, lead{via, ring.ViaStart})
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
		if owner, ok := w.confirm(ctx, candidates); ok {
			return owner, nil
		}
	}
	return ring.View{}, fmt.Errorf("%w: the lookup gave up after %d hops", kv.ErrNoRoute, len(w.Hops))
}

// Approach asks one node after the other for the way until the successor list of one covers the identifier, and
// returns the candidates for the owner that this node names. A node is asked again if all that it named before
// turned out to be dead, and then leaves those out. MaxHops bounds the loop.
func (w *Walk) Approach(ctx context.Context) ([]ring.Ref, error) {
	w.FromRoster = false
	for len(w.Hops) < w.overlay.Config.MaxHops {
		if len(w.leads) == 0 && w.entry.IsZero() {
			if err := w.overlay.Present(); err != nil {
				return nil, err
			}
			step := w.overlay.localStep(w.ID, w.avoid)
			if step.Covered && !w.overlay.listsMaySkip() {
				return step.Nodes, nil
			}
			if owners := w.overlay.Contacts.Consult((*Roster).Owners, w.ID); len(owners) > 0 && !w.askedRoster {
				w.askedRoster, w.FromRoster = true, true
				return w.overlay.SuspectsLast(owners), nil
			}
			if step.Covered {
				return step.Nodes, nil
			}
			w.push(step.Nodes, step.Via, func(ring.Ref) bool { return true })
			w.push(w.overlay.Contacts.Consult((*Roster).preceding, w.ID), viaGossip, func(r ring.Ref) bool {
				return !slices.Contains(w.avoid, r.ID) && (len(step.Nodes) == 0 || ring.Between(step.Nodes[0].ID, r.ID, w.ID))
			})
		}
		if len(w.leads) == 0 && len(w.avoid) > len(w.Dead) && !w.restarted { // some were only late: ask them again and wait longer
			w.avoid, w.patient, w.restarted = slices.Clone(w.Dead), true, true
			w.start(w.entry)
			continue
		}
		if len(w.leads) == 0 {
			return nil, fmt.Errorf("%w: the lookup ran out of virtual nodes to ask (hops: %d, virtual nodes that did not respond: %d)", kv.ErrNoRoute, len(w.Hops), len(w.avoid))
		}
		next := w.leads[len(w.leads)-1]
		w.leads = w.leads[:len(w.leads)-1]
		if slices.Contains(w.avoid, next.ID) {
			continue
		}
		var step ring.Step
		entrance := next.ID.IsZero() // next is via: there is no other way in, and any of its nodes may answer
		err := w.hop(ctx, next, func() (covered bool, err error) {
			step, err = w.overlay.callRoute(ctx, next.Ref, w.ID, w.avoid, !w.patient && !entrance)
			return step.Covered, err
		})
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			continue
		}
		if len(step.Nodes) == 0 {
			if !entrance {
				w.avoid = append(w.avoid, next.ID) // or the nodes before it would name it again
			}
			continue
		}
		w.leads = append(w.leads, next)
		if step.Covered {
			w.from = next
			return step.Nodes, nil
		}
		// Take only nodes that are closer to the identifier, or a hostile answer could send the lookup in circles.
		w.push(step.Nodes, step.Via, func(r ring.Ref) bool { return entrance || ring.Between(next.ID, r.ID, w.ID) })
	}
	return nil, fmt.Errorf("%w: the lookup gave up after %d hops", kv.ErrNoRoute, len(w.Hops))
}

func viaGossip(ring.Ref) ring.Via { return ring.ViaGossip }

// push adds the useful nodes of refs, the best of which comes first, to the nodes to ask next, the best of which comes
// last. Nodes of suspected servers are asked after the others.
func (w *Walk) push(refs []ring.Ref, via func(ring.Ref) ring.Via, useful func(ring.Ref) bool) {
	refs = w.overlay.SuspectsLast(refs)
	if w.leads == nil {
		w.leads = make([]lead, 0, leadsCapacity)
	}
	for i := len(refs) - 1; i >= 0; i-- {
		if useful(refs[i]) {
			w.leads = append(w.leads, lead{refs[i], via(refs[i])})
		}
	}
}

// Hop makes one call and records it. The walk avoids a node that has failed.
func (w *Walk) Hop(ctx context.Context, to ring.Ref, call func() (covered bool, err error)) error {
	return w.hop(ctx, lead{Ref: to}, call)
}

func (w *Walk) hop(ctx context.Context, to lead, call func() (covered bool, err error)) error {
	began := w.overlay.Runtime.Now()
	covered, err := call()
	if w.Hops == nil {
		w.Hops = make([]kv.Hop, 0, hopsCapacity)
	}
	w.Hops = append(w.Hops, kv.Hop{Node: to.Ref, Covered: covered, Via: to.via, RTT: w.overlay.Runtime.Now().Sub(began), Err: err})
	if err != nil && ctx.Err() == nil && !to.ID.IsZero() && !mutant.AvoidNone.On() {
		w.avoid = append(w.avoid, to.ID)
		if !errors.Is(err, env.ErrNotSoon) {
			w.Dead = append(w.Dead, to.ID)
		}
		w.patient = w.patient || len(w.avoid) >= len(w.Dead)+2 // one late node may be slow; if two are late, the cause is near
	}
	return err
}
