package overlay

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// lead is a node that a lookup may ask, together with the source from which the lookup learned of that node.
type lead struct {
	ring.Ref
	via ring.Via
}

// isEntry reports whether the lead is the server at which the lookup enters the ring. The lookup knows only that
// server's address, so any of its virtual nodes may respond.
func (l lead) isEntry() bool { return l.ID.IsZero() }

// findLeads is called when the lookup has no node to ask, which is also how a local lookup begins. It returns the
// candidates for the owner if this server knows them. Otherwise it adds leads or restarts the lookup, and returns none.
func (w *Walk) findLeads() (candidates []ring.Ref, err error) {
	if w.entry.IsZero() {
		if err := w.overlay.Present(); err != nil {
			return nil, err
		}
		candidates = w.routeLocally()
		if len(candidates) > 0 || len(w.leads) > 0 {
			return candidates, nil
		}
	}
	if w.lateNodes() > 0 && !w.restarted {
		w.restartPatiently()
		return nil, nil
	}
	return nil, fmt.Errorf("%w: the lookup ran out of virtual nodes to ask (hops: %d, virtual nodes that did not respond: %d)",
		kv.ErrNoRoute, len(w.Hops), len(w.avoid))
}

// routeLocally takes the first step of a lookup, which needs no RPC. It returns the candidates for the owner if a local
// successor list or the routing table names them. Otherwise it adds the closest known nodes before w.ID to the leads.
func (w *Walk) routeLocally() (candidates []ring.Ref) {
	step := w.overlay.coveringStep(w.ID, w.avoid)
	if step.Covered && !w.overlay.listsMaySkip() {
		return step.Nodes
	}
	candidates = w.ownersByGossip()
	if len(candidates) > 0 {
		return candidates
	}
	if !step.Covered {
		step = w.overlay.localStep(w.ID, w.avoid)
	}
	if step.Covered {
		return step.Nodes
	}
	w.push(step.Nodes, step.Via, func(ring.Ref) bool { return true })
	w.pushByGossip(step)
	return nil
}

// ownersByGossip returns the candidates for the owner according to the routing table. It does so only once per lookup:
// if gossip was wrong, the lookup continues with fingers and successor lists, which do not depend on gossip.
func (w *Walk) ownersByGossip() []ring.Ref {
	owners := w.overlay.Contacts.Consult((*Roster).Owners, w.ID)
	if len(owners) == 0 || w.askedRoster {
		return nil
	}
	w.askedRoster = true
	w.FromRoster = true
	return w.overlay.SuspectsLast(owners)
}

// pushByGossip uses the routing table as additional fingers. It adds the nodes that are closer to w.ID than the best
// node of the local step.
func (w *Walk) pushByGossip(local ring.Step) {
	nodes := w.overlay.Contacts.Consult((*Roster).preceding, w.ID)
	w.push(nodes, viaGossip, func(r ring.Ref) bool {
		closer := len(local.Nodes) == 0 || ring.Between(local.Nodes[0].ID, r.ID, w.ID)
		return closer && !slices.Contains(w.avoid, r.ID)
	})
}

func viaGossip(ring.Ref) ring.Via { return ring.ViaGossip }

// pushCloser adds the next hops that a node has returned to the leads. It accepts only nodes that are closer to w.ID
// than the responding node is, because a faulty response could otherwise send the lookup in circles.
func (w *Walk) pushCloser(from lead, step ring.Step) {
	w.push(step.Nodes, step.Via, func(r ring.Ref) bool { return from.isEntry() || ring.Between(from.ID, r.ID, w.ID) })
}

// push adds the useful nodes of refs to the leads, so that they are asked in the order of refs, and before all older
// leads. Among these nodes, those of suspected servers are asked last.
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

// popLead removes and returns the best lead. There must be at least one.
func (w *Walk) popLead() lead {
	last := len(w.leads) - 1
	best := w.leads[last]
	w.leads = w.leads[:last]
	return best
}
