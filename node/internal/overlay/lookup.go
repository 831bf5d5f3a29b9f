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
	return w.find(ctx)
}

// walks keeps the Walks of finished lookups, so that new ones can use the memory of their slices.
var walks = sync.Pool{New: func() any { return new(Walk) }}

func (o *Overlay) walk(id ring.ID) *Walk {
	w := walks.Get().(*Walk)
	w.overlay, w.ID = o, id
	return w
}

func (w *Walk) end() {
	*w = Walk{open: w.open[:0], Hops: w.Hops[:0]}
	walks.Put(w)
}

// openCapacity and hopsCapacity are the capacities of Walk.open and Walk.Hops that most lookups in a large ring need.
const (
	openCapacity = 24
	hopsCapacity = 8
)

// Walk is one lookup under way, of the owner of ID.
type Walk struct {
	overlay     *Overlay
	ID          ring.ID
	open        []lead    // nodes to ask next, the best last
	avoid       []ring.ID // nodes that did not answer, or not soon, or know no way but through such nodes
	Dead        []ring.ID // those of avoid that did not answer within the full timeout
	slow        bool      // several nodes did not answer soon: all get the full timeout
	again       bool      // the walk has started over, because only nodes to avoid were left
	askedRoster bool      // the roster has named the owner once
	FromRoster  bool      // the candidates are from the roster: it may not know all nodes between them
	from        lead      // the node whose successor list covers ID; zero for an own node
	Hops        []kv.Hop
	via         ring.Ref // the process to start over at; zero for the own nodes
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
	if w.via = via; !via.IsZero() {
		w.open = append(w.open, lead{via, ring.ViaStart})
	}
}

// find returns the view of the node that owns the identifier.
func (w *Walk) find(ctx context.Context) (ring.View, error) {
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

// localStep answers a Route from the own node that knows the shortest way to id: the one whose successor list covers
// id and names the closest node behind it, or, if no list covers id, the one that names the closest node before it.
// A newcomer gets into the lists of the nodes before it one by one, a stabilization later each; so the predecessor
// of an own node may be a closer owner than the lists name.
func (o *Overlay) localStep(id ring.ID, avoid []ring.ID) ring.Step {
	var best ring.Step
	for _, n := range o.Nodes {
		if !n.Snap.Load().placed() {
			continue
		}
		step := n.route(id, kv.Avoiding(avoid))
		if len(step.Nodes) > 0 && (len(best.Nodes) == 0 || closer(id, step, best)) {
			best = step
		}
	}
	if !best.Covered {
		return best
	}
	for _, n := range o.Nodes {
		pred := n.Snap.Load().View.Pred
		if !slices.Contains(avoid, pred.ID) && ring.Distance(id, pred.ID).Less(ring.Distance(id, best.Nodes[0].ID)) {
			best.Nodes = append([]ring.Ref{pred}, best.Nodes...)
		}
	}
	return best
}

// closer reports whether step a leads closer to id than step b.
func closer(id ring.ID, a, b ring.Step) bool {
	switch {
	case a.Covered != b.Covered:
		return a.Covered
	case a.Covered:
		return ring.Distance(id, a.Nodes[0].ID).Less(ring.Distance(id, b.Nodes[0].ID))
	default:
		return ring.Distance(a.Nodes[0].ID, id).Less(ring.Distance(b.Nodes[0].ID, id))
	}
}

// Approach asks one node after the other for the way until the successor list of one covers the identifier, and
// returns the candidates for the owner that this node names. A node is asked again if all that it named before
// turned out to be dead, and then leaves those out. MaxHops bounds the loop.
func (w *Walk) Approach(ctx context.Context) ([]ring.Ref, error) {
	w.FromRoster = false
	for len(w.Hops) < w.overlay.Config.MaxHops {
		if len(w.open) == 0 && w.via.IsZero() {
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
		if len(w.open) == 0 && len(w.avoid) > len(w.Dead) && !w.again { // some were only late: ask them again and wait longer
			w.avoid, w.slow, w.again = slices.Clone(w.Dead), true, true
			w.start(w.via)
			continue
		}
		if len(w.open) == 0 {
			return nil, fmt.Errorf("%w: the lookup ran out of virtual nodes to ask (hops: %d, virtual nodes that did not respond: %d)", kv.ErrNoRoute, len(w.Hops), len(w.avoid))
		}
		next := w.open[len(w.open)-1]
		w.open = w.open[:len(w.open)-1]
		if slices.Contains(w.avoid, next.ID) {
			continue
		}
		var step ring.Step
		entrance := next.ID.IsZero() // next is via: there is no other way in, and any of its nodes may answer
		err := w.hop(ctx, next, func() (covered bool, err error) {
			step, err = w.overlay.callRoute(ctx, next.Ref, w.ID, w.avoid, !w.slow && !entrance)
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
		w.open = append(w.open, next)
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
	if w.open == nil {
		w.open = make([]lead, 0, openCapacity)
	}
	for i := len(refs) - 1; i >= 0; i-- {
		if useful(refs[i]) {
			w.open = append(w.open, lead{refs[i], via(refs[i])})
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
		w.slow = w.slow || len(w.avoid) >= len(w.Dead)+2 // one late node may be slow; if two are late, the cause is near
	}
	return err
}

// maxBack bounds how many nodes a lookup asks, each the predecessor of the last, that a successor list did not know.
const maxBack = 8

// confirm asks the candidates in order, and any predecessor that they have between the identifier and themselves,
// until a node owns the identifier: its arc contains it, or its predecessor is known to be dead, and it is the next
// after the last live node before the identifier. It gives up after maxBack such predecessors, because there are
// shorter ways, and on a guess whose predecessor is dead, because a live node may stand before that one.
func (w *Walk) confirm(ctx context.Context, candidates []ring.Ref) (ring.View, bool) {
	var preds []ring.ID // candidates that a predecessor pointer has named
	for back := 0; len(candidates) > 0 && len(w.Hops) < w.overlay.Config.MaxHops && back < maxBack; {
		c := candidates[0]
		candidates = candidates[1:]
		if slices.Contains(w.Dead, c.ID) {
			continue
		}
		var v ring.View
		err := w.ask(ctx, lead{c, w.candidateVia(c, preds)}, &v)
		if err != nil {
			continue
		}
		if v.Arc().Contains(w.ID) {
			return v, true
		}
		between := v.Pred // a node that the successor list did not know yet
		if slices.Contains(w.Dead, between.ID) {
			if w.FromRoster {
				return v, false
			}
			var ok bool
			if between, ok = w.next(ctx); !ok || between == c {
				return v, ok
			}
		} else {
			preds = append(preds, between.ID)
		}
		candidates = append([]ring.Ref{between, c}, candidates...)
		back++
	}
	return ring.View{}, false
}

// candidateVia returns how the lookup learned of a candidate for the owner.
func (w *Walk) candidateVia(c ring.Ref, preds []ring.ID) ring.Via {
	switch {
	case slices.Contains(preds, c.ID):
		return ring.ViaPredecessor
	case w.FromRoster:
		return ring.ViaGossip
	case w.from.IsZero():
		return w.overlay.neighborVia(c)
	}
	return ring.ViaSuccessor
}

// neighborVia returns the source of a node in a covered result of localStep.
func (o *Overlay) neighborVia(r ring.Ref) ring.Via {
	if slices.ContainsFunc(o.Nodes, func(n *Node) bool { return slices.Contains(n.Snap.Load().View.Succs, r) }) {
		return ring.ViaSuccessor
	}
	return ring.ViaPredecessor
}

// next returns the first node behind the identifier that is not known to be dead, by the successor list of the last
// live node before the identifier. The candidates may be from the list of a node farther away, which does not know
// the newcomers between them yet.
func (w *Walk) next(ctx context.Context) (ring.Ref, bool) {
	var before ring.View
	from := w.from
	if from.IsZero() {
		from.Ref = w.overlay.lastBefore(w.ID)
	}
	if w.ask(ctx, from, &before) != nil {
		return ring.Ref{}, false
	}
	for len(w.Hops) < w.overlay.Config.MaxHops {
		i := 0
		for i < len(before.Succs) && ring.Between(before.Self.ID, before.Succs[i].ID, w.ID) {
			i++
		}
		closer := slices.IndexFunc(before.Succs[:i], func(r ring.Ref) bool { return !slices.Contains(w.Dead, r.ID) })
		if closer < 0 {
			rest := before.Succs[i:]
			live := slices.IndexFunc(rest, func(r ring.Ref) bool { return !slices.Contains(w.Dead, r.ID) })
			if live < 0 {
				return ring.Ref{}, false
			}
			return rest[live], true
		}
		// Bound: each turn comes closer to the identifier, or finds one more node dead.
		for _, s := range slices.Backward(before.Succs[:i]) {
			var v ring.View
			if !slices.Contains(w.Dead, s.ID) && w.ask(ctx, lead{s, ring.ViaSuccessor}, &v) == nil {
				before = v
				break
			}
		}
	}
	return ring.Ref{}, false
}

// lastBefore returns the last of the own nodes before an identifier.
func (o *Overlay) lastBefore(id ring.ID) ring.Ref {
	i, _ := slices.BinarySearchFunc(o.Nodes, id, func(n *Node, id ring.ID) int { return n.Self.ID.Compare(id) })
	return o.Nodes[(i+len(o.Nodes)-1)%len(o.Nodes)].Self
}

// ask reads the view of the node to into v. That is a hop, unless it is an own node.
func (w *Walk) ask(ctx context.Context, to lead, v *ring.View) error {
	if to.Addr == w.overlay.Address {
		own, err := w.overlay.Neighbors(to.ID)
		if err != nil {
			w.avoid, w.Dead = append(w.avoid, to.ID), append(w.Dead, to.ID)
			return err
		}
		*v = own
		return nil
	}
	return w.hop(ctx, to, func() (covered bool, err error) {
		*v, err = w.overlay.CallNeighbors(ctx, to.Ref)
		return err == nil && v.Arc().Contains(w.ID), err
	})
}

// Hint returns the node of another process that owns id as far as the own nodes know; zero if none of their
// successor lists covers id.
func (o *Overlay) Hint(id ring.ID) ring.Ref {
	if step := o.localStep(id, nil); step.Covered {
		for _, r := range step.Nodes {
			if r.Addr != o.Address {
				return r
			}
		}
	}
	return ring.Ref{}
}
