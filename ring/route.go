package ring

import "slices"

// Step is a node's response to a routing request for an identifier.
type Step struct {
	// Covered reports whether the responding node knows the owner of the identifier. That is the case if the owner is
	// the node itself or is in the node's successor list.
	//
	// If Covered is true, the Nodes field lists the presumed owner, followed by its successors. If Covered is false,
	// the Nodes field lists possible next hops. These nodes precede the identifier, and the one closest to the
	// identifier comes first.
	Covered bool
	// Fingers and Successors are bit sets that explain a step that is not covered. Bit i says that Nodes[i] comes from
	// the finger table or from the successor list. [State.WithSources] fills them in, and [Step.Via] reads them.
	Fingers, Successors uint8
	Nodes               []Ref
}

// maxAlternatives limits the next hops in a step: the best one, and a few fallbacks in case it does not respond.
const maxAlternatives = 4

// Route returns the next hops of a lookup for the identifier x. It searches the fingers and the successor list for the
// nodes that most closely precede x (closest_preceding_node in [ToN] Fig. 5). If the successor list covers x, Route
// returns the successors of x instead, which ends the lookup. The second argument is an optional filter. Route skips
// every node for which the filter returns true.
//
// Step.Nodes is empty only if the filter excludes all usable nodes: every known node between this node and x, and every
// successor at or after x. The caller must then backtrack to a node farther from x.
//
// If Step.Covered is set, Step.Nodes may share memory with the successor list and must not be modified.
func (s *State) Route(x ID, avoid func(ID) bool) Step { return s.RouteNear(x, avoid, nil) }

// RouteNear is like Route, but takes network latency into account. Route prefers the next hop that is closest to x on
// the ring. RouteNear prefers the next hop that has the lowest estimated cost for the whole path to x. The last
// argument is a function that returns the cost of the first hop. If that function is nil, RouteNear is the same as
// Route.
//
// Every returned node is still closer to x than this node is, so the lookup terminates.
func (s *State) RouteNear(x ID, avoid func(ID) bool, toll Toll) Step {
	if (Arc{After: s.pred.ID, Through: s.self.ID}).Contains(x) {
		return Step{Covered: true, Nodes: appendLive(append(make([]Ref, 0, 1+len(s.succs)), s.self), s.succs, avoid)}
	}
	if len(s.succs) > 0 && (Arc{After: s.self.ID, Through: s.Reach()}).Contains(x) {
		if nodes := live(s.successorsFrom(x), avoid); len(nodes) > 0 {
			return Step{Covered: true, Nodes: nodes}
		}
	}
	var nodes []Ref
	if toll == nil {
		nodes = s.closestPrecedingNodes(x, avoid, maxAlternatives)
	} else {
		nodes = s.cheapest(x, avoid, toll)
	}
	if len(nodes) == 0 && len(s.succs) == 0 {
		// This node has no successors. Either it was alone and has just gained a predecessor, or all its successors have
		// failed. In both cases, the predecessor is the only other node that could own x.
		return Step{Covered: true, Nodes: append(appendLive(nodes, []Ref{s.pred}, avoid), s.self)}
	}
	return Step{Nodes: nodes}
}

// RouteToPredecessor is like Route, but names the owner only if this node knows no node between itself and x, as
// find_successor does in [ToN] Fig. 5. Route already names the owner if any entry of the successor list covers x.
func (s *State) RouteToPredecessor(x ID, avoid func(ID) bool) Step {
	if nodes := s.closestPrecedingNodes(x, avoid, maxAlternatives); len(nodes) > 0 {
		return Step{Nodes: nodes}
	}
	return s.Route(x, avoid)
}

// successorsFrom returns the suffix of the successor list that starts with the first node at or after x. The list must
// contain such a node.
func (s *State) successorsFrom(x ID) []Ref {
	i := 0
	for Between(s.self.ID, s.succs[i].ID, x) {
		i++
	}
	return s.succs[i:]
}

// closestPrecedingNodes is closest_preceding_node in [ToN] Fig. 5, extended to search the successor list as well as the
// finger table. It returns up to limit nodes strictly between this node and x, the closest to x first. The further
// nodes are fallbacks in case the closest one has failed.
func (s *State) closestPrecedingNodes(x ID, avoid func(ID) bool, limit int) []Ref {
	nodes := make([]Ref, 0, limit)
	for _, table := range [2][]Ref{s.fingers, s.succs} {
		for i := len(table) - 1; i >= 0 && len(nodes) < limit; i-- {
			if n := table[i]; Between(s.self.ID, n.ID, x) && (avoid == nil || !avoid(n.ID)) {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// live returns the nodes of refs for which avoid does not return true; avoid may be nil.
func live(refs []Ref, avoid func(ID) bool) []Ref {
	if avoid == nil {
		return slices.Clip(refs)
	}
	return appendLive(make([]Ref, 0, len(refs)), refs, avoid)
}

// appendLive is like live, but appends the result to nodes.
func appendLive(nodes, refs []Ref, avoid func(ID) bool) []Ref {
	for _, n := range refs {
		if avoid == nil || !avoid(n.ID) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}
