package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/ring"
)

const (
	// walkWidth is the maximum number of RPCs that a walk has in flight.
	walkWidth = 64
	// smallRing is the number of nodes up to which a walk asks every node. A node that has just joined is known to its
	// neighbors before it is in all successor lists, and in a small ring every node matters.
	smallRing = 256
	// maxWalk is the number of nodes at which a walk gives up.
	maxWalk = 1 << 16
	// walkTimeouts sets the timeout of each round of RPCs, which is Joiner.Choose divided by walkTimeouts.
	walkTimeouts = 5
	// walkStarts is the number of servers from whose nodes the walk of a large ring continues in parallel.
	walkStarts = 8
)

// walk is the state of an attempt to list all nodes of a ring by following successor lists.
type walk struct {
	nodes  []ring.Ref      // sorted by identifier
	linked map[ring.ID]int // 0, successorKnown or responded
	failed map[string]bool // addresses that are not asked again
}

// What a walk knows about a node.
const (
	successorKnown = 1 + iota
	responded
)

// walk lists the nodes of the members' ring. If it cannot list all of them, it returns none.
func (j *Joiner) walk(ctx context.Context, members []Hello) ([]ring.Ref, error) {
	w := &walk{linked: map[ring.ID]int{}, failed: map[string]bool{}}
	for _, m := range members {
		if m.Cluster == members[0].Cluster {
			w.add(m.Nodes...)
		}
	}
	var failure error
	// Bound: the loop ends with ctx, or after maxWalk nodes, because each round asks nodes that have not been asked yet.
	for widened := false; ; {
		if len(w.nodes) > maxWalk {
			return nil, fmt.Errorf("the ring has more than %d virtual nodes", maxWalk)
		}
		ask, complete := w.next()
		switch {
		case complete && (len(ask) == 0 || ctx.Err() != nil):
			return w.nodes, nil
		case len(ask) == 0 || ctx.Err() != nil:
			return nil, fmt.Errorf("found only a part of the ring: %w", errors.Join(ctx.Err(), failure))
		}
		if err := j.askNeighbors(ctx, w, ask); err != nil {
			failure = err
		}
		if !widened && len(w.nodes) > smallRing {
			widened = true
			j.widen(ctx, w)
		}
	}
}

// askNeighbors adds the views of the given nodes to the walk. It returns the error of one failed RPC, if any.
func (j *Joiner) askNeighbors(ctx context.Context, w *walk, ask []ring.Ref) (failure error) {
	e := &j.Process.env
	ctx, cancel := e.Runtime.WithTimeout(ctx, j.Choose/walkTimeouts)
	defer cancel()
	views := make([]ring.View, len(ask))
	var found []ring.Ref
	e.Runtime.Gather(len(ask), func(i int) (err error) {
		views[i], err = e.Peers.Neighbors(ctx, ask[i])
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err != nil {
			w.failed[ask[i].Addr], failure = true, err
			return false
		}
		v := views[i]
		found = append(append(found, v.Pred), v.Succs...)
		w.linked[ask[i].ID] = responded
		for _, r := range append([]ring.Ref{v.Pred}, v.Succs[:max(len(v.Succs)-1, 0)]...) {
			w.linked[r.ID] = max(w.linked[r.ID], successorKnown)
		}
		return false
	})
	w.add(found...)
	return failure
}

// widen adds all nodes of a few servers to the walk. They are spread around the ring, so the walk takes fewer rounds.
func (j *Joiner) widen(ctx context.Context, w *walk) {
	ctx, cancel := j.Process.env.Runtime.WithTimeout(ctx, j.Choose/walkTimeouts)
	defer cancel()
	var addrs []string
	for _, r := range w.nodes {
		if len(addrs) < walkStarts && w.linked[r.ID] == responded && !slices.Contains(addrs, r.Addr) {
			addrs = append(addrs, r.Addr)
		}
	}
	for _, g := range j.Greet(ctx, addrs) {
		if g.Err == nil && g.Member {
			w.add(g.Nodes...)
		}
	}
}

// add records nodes. A node keeps the address under which it was found first.
func (w *walk) add(nodes ...ring.Ref) {
	w.nodes = append(w.nodes, nodes...)
	slices.SortStableFunc(w.nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
	w.nodes = slices.CompactFunc(w.nodes, func(a, b ring.Ref) bool { return a.ID == b.ID })
}

// next returns the nodes to ask in the next round, and reports whether the successor of every node is known.
func (w *walk) next() (ask []ring.Ref, complete bool) {
	n := len(w.nodes)
	complete = n > 0
	for i, r := range w.nodes {
		open := w.linked[r.ID] == 0
		complete = complete && !open
		if !open && n > smallRing {
			continue
		}
		// If the node is down, ask a node before it instead, whose successor list reaches past the failed node.
		for back := 1; open && back < n && w.failed[r.Addr]; back++ {
			r = w.nodes[(i+n-back)%n]
		}
		if len(ask) < walkWidth && !w.failed[r.Addr] && w.linked[r.ID] != responded && !slices.Contains(ask, r) {
			ask = append(ask, r)
		}
	}
	return ask, complete
}
