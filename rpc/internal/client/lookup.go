package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Hop is one RPC of a lookup, as the client observed it.
type Hop struct {
	Node    ring.Ref      // the virtual node contacted; the ID is zero if the client could not list the server's virtual nodes
	Via     ring.Via      // how the client learned of the node
	Settled bool          // true if the RPC checked that the node is the owner, false if it asked the node for a route
	Covered bool          // the target is in the node's own key range (if Settled) or covered by its successor list (if not)
	Arc     ring.Arc      // the key range that the node owns; set only if Settled
	RTT     time.Duration // round-trip time
	Err     error         // set if the node did not respond; the lookup continued without it
}

// Trace is the result of a lookup and the path that it took.
type Trace struct {
	ID      ring.ID    // the position that was looked up
	Owner   ring.View  // the owner's view of the ring; its key range may exclude ID while the owner's predecessor is being replaced after a failure
	Group   []ring.Ref // the replica set according to the owner's view
	Hops    []Hop      // every RPC, in order
	Elapsed time.Duration
}

// Lookup finds the owner of a position on the ring. To get the position of a key, call Place.
//
// Lookup performs Chord's iterative lookup from outside the ring. It asks one virtual node after another for the next
// hop until it reaches the owner, and skips nodes that do not respond. If visit is not nil, Lookup calls it after each
// hop. If Lookup fails, the returned Trace still shows the hops made so far.
func (c *Client) Lookup(ctx context.Context, id ring.ID, visit func(Hop)) (Trace, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	w := &walker{c: c, visit: visit, start: time.Now(), trace: Trace{ID: id}}
	own, _ := c.servers.cluster.Cluster()
	owner, err := w.run(ctx)
	if err != nil && slices.ContainsFunc(w.trace.Hops, func(h Hop) bool { return errors.Is(h.Err, node.ErrWrongCluster) }) {
		replaced := c.awaitReplacement(ctx, own)
		if replaced {
			w = &walker{c: c, visit: visit, start: w.start, trace: Trace{ID: id}}
			owner, err = w.run(ctx)
		}
	}
	var hello node.Hello
	if err == nil {
		hello, err = c.Hello(ctx)
	}
	w.trace.Elapsed = time.Since(w.start)
	if err != nil {
		return w.trace, w.failed(err)
	}
	w.trace.Owner, w.trace.Group = owner, owner.Group(hello.Replicas)
	c.table.learn(owner.Self, owner.Arc())
	return w.trace, nil
}

// walker is the state of one Lookup call.
type walker struct {
	c          *Client
	visit      func(Hop)
	start      time.Time
	trace      Trace
	avoid      []ring.ID // virtual nodes that did not respond
	candidates []lead    // stack of virtual nodes to ask for the next hop, with the best on top
	tried      []string  // servers that have been used as starting points
}

// lead is a node that a lookup may ask, and how the lookup learned of it.
type lead struct {
	ring.Ref
	via ring.Via
}

// run asks one candidate after another for the next hop, until a virtual node knows the successors of the target and
// one of those responds.
func (w *walker) run(ctx context.Context) (ring.View, error) {
	for ctx.Err() == nil {
		if len(w.trace.Hops) >= w.c.cfg.MaxHops {
			return ring.View{}, fmt.Errorf("%w: the lookup gave up after %d RPCs", node.ErrNoRoute, len(w.trace.Hops))
		}
		at, ok := w.next(ctx)
		if !ok {
			return ring.View{}, w.deadEnd()
		}
		step, err := w.route(ctx, at)
		if err != nil {
			continue
		}
		nodes := w.leads(at, step)
		switch {
		case len(nodes) == 0:
			// All nodes in the response have already failed, so backtrack to the next candidate.
		case !step.Covered:
			slices.Reverse(nodes)
			w.candidates = append(w.candidates, nodes...)
		default:
			owner, ok := w.confirmOwner(ctx, nodes)
			if ok {
				return owner, nil
			}
			// None of the nodes responded. Ask the same node again: with the longer avoid list, it may name other
			// nodes.
			w.candidates = append(w.candidates, at)
		}
	}
	return ring.View{}, fmt.Errorf("%w: %w", node.ErrNoRoute, ctx.Err())
}

// leads returns the nodes in a routing response that have not failed yet. The first argument is the node that sent the
// response.
func (w *walker) leads(at lead, step ring.Step) (leads []lead) {
	for _, n := range step.Nodes {
		switch {
		case w.avoided(n):
		case n == at.Ref: // the node owns the identifier itself
			leads = append(leads, at)
		default:
			leads = append(leads, lead{n, step.Via(n)})
		}
	}
	return leads
}

// next returns the best candidate. If none is left, it restarts the lookup at a server that has not been tried, from
// that server's virtual node that most closely precedes the target.
func (w *walker) next(ctx context.Context) (lead, bool) {
	for len(w.candidates) > 0 {
		at := w.candidates[len(w.candidates)-1]
		w.candidates = w.candidates[:len(w.candidates)-1]
		if !w.avoided(at.Ref) {
			return at, true
		}
	}
	for ctx.Err() == nil {
		finished := w.c.firstResponder(ctx, w.tried)
		if len(finished) == 0 {
			return lead{}, false
		}
		var hello node.Hello
		for _, g := range finished {
			w.tried = append(w.tried, g.addr)
			hello = g.hello
			if g.err != nil {
				w.hop(Hop{Node: ring.Ref{Addr: g.addr}, Via: ring.ViaStart, RTT: g.took, Err: g.err})
			}
		}
		if nodes := slices.DeleteFunc(slices.Clone(hello.Nodes), w.avoided); len(nodes) > 0 {
			return lead{slices.MinFunc(nodes, func(a, b ring.Ref) int {
				return ring.Distance(a.ID, w.trace.ID).Compare(ring.Distance(b.ID, w.trace.ID))
			}), ring.ViaStart}, true
		}
	}
	return lead{}, false
}

func (w *walker) route(ctx context.Context, at lead) (ring.Step, error) {
	if err := w.skipSilent(at.Ref); err != nil {
		return ring.Step{}, err
	}
	asked := time.Now()
	step, err := w.c.askRoute(ctx, at.Ref, w.trace.ID, w.avoid)
	w.hop(Hop{Node: at.Ref, Via: at.via, Covered: step.Covered, RTT: time.Since(asked), Err: err})
	return step, err
}

// confirmOwner finds the owner among nodes, which are the successors of the target in ring order. It takes the first
// node that responds. If that node's predecessor is between the target and the node, the successor list was stale, and
// confirmOwner follows predecessors for as long as they respond.
func (w *walker) confirmOwner(ctx context.Context, nodes []lead) (ring.View, bool) {
	for _, n := range nodes {
		view, err := w.neighbors(ctx, n)
		for err == nil && !view.Arc().Contains(w.trace.ID) && !w.avoided(view.Pred) && len(w.trace.Hops) < w.c.cfg.MaxHops {
			var before ring.View
			before, err = w.neighbors(ctx, lead{view.Pred, ring.ViaPredecessor})
			if err == nil {
				view = before
			}
		}
		if !view.Self.IsZero() {
			return view, true
		}
	}
	return ring.View{}, false
}

func (w *walker) neighbors(ctx context.Context, n lead) (ring.View, error) {
	if err := w.skipSilent(n.Ref); err != nil {
		return ring.View{}, err
	}
	asked := time.Now()
	view, err := w.c.askNeighbors(ctx, n.Ref)
	hop := Hop{Node: n.Ref, Via: n.via, Settled: true, RTT: time.Since(asked), Err: err}
	if err == nil {
		hop.Arc = view.Arc()
		hop.Covered = hop.Arc.Contains(w.trace.ID)
	}
	w.hop(hop)
	return view, err
}

// skipSilent avoids a node, and returns an error, if its server has already let an RPC of this lookup time out.
func (w *walker) skipSilent(n ring.Ref) error {
	for _, h := range w.trace.Hops {
		if h.Node.Addr == n.Addr && errors.Is(h.Err, context.DeadlineExceeded) {
			w.avoid = append(w.avoid, n.ID)
			return h.Err
		}
	}
	return nil
}

func (w *walker) hop(h Hop) {
	w.trace.Hops = append(w.trace.Hops, h)
	if h.Err != nil && !h.Node.ID.IsZero() {
		w.avoid = append(w.avoid, h.Node.ID)
	}
	if w.visit != nil {
		w.visit(h)
	}
}

func (w *walker) avoided(n ring.Ref) bool { return slices.Contains(w.avoid, n.ID) }

// deadEnd returns the error for a lookup that has no candidates left. It wraps the error of the last failed hop.
func (w *walker) deadEnd() error {
	for _, h := range slices.Backward(w.trace.Hops) {
		if h.Err != nil {
			return fmt.Errorf("%w: %w", node.ErrNoRoute, h.Err)
		}
	}
	return node.ErrNoRoute
}

func (w *walker) failed(err error) *OpError {
	e := &OpError{Op: "lookup " + w.trace.ID.Short(), Elapsed: w.trace.Elapsed, Retryable: true, Err: err}
	for _, h := range w.trace.Hops {
		e.attempt(h.Node.Addr)
	}
	return e
}
