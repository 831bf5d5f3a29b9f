package overlay

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Deviation: the pseudocode in [ToN] has no timeouts. Waiting the full timeout for each dead finger would dominate the
// latency of lookups under churn. A lookup therefore skips a node as soon as the node is late, that is, much slower
// than usual. A late node may still be alive, so the lookup returns to it if no other route is left.

// askRoute asks a node for the next step toward w.ID, and records the hop. It waits the full timeout only if the lookup
// has become patient, or if the node is the entry server, to which there is no alternative.
func (w *Walk) askRoute(ctx context.Context, node lead) (ring.Step, error) {
	hurry := !w.patient && !node.isEntry()
	var step ring.Step
	err := w.hop(ctx, node, func() (covered bool, err error) {
		step, err = w.overlay.callRoute(ctx, node.Ref, w.ID, w.avoid, hurry)
		return step.Covered, err
	})
	return step, err
}

// Hop runs call, which must make one RPC to the given node, and records it as a hop of the lookup. If the RPC fails,
// the rest of the lookup avoids that node.
func (w *Walk) Hop(ctx context.Context, to ring.Ref, call func() (covered bool, err error)) error {
	return w.hop(ctx, lead{Ref: to}, call)
}

// hop is like Hop, but also records how the lookup learned of the node.
func (w *Walk) hop(ctx context.Context, to lead, call func() (covered bool, err error)) error {
	began := w.overlay.Runtime.Now()
	covered, err := call()
	rtt := w.overlay.Runtime.Now().Sub(began)
	if w.Hops == nil {
		w.Hops = make([]kv.Hop, 0, hopsCapacity)
	}
	w.Hops = append(w.Hops, kv.Hop{Node: to.Ref, Covered: covered, Via: to.via, RTT: rtt, Err: err})
	nodeFailed := err != nil && ctx.Err() == nil
	if nodeFailed && !to.isEntry() {
		w.avoidFailed(to, err)
	}
	return err
}

// avoidFailed excludes a node that was late or dead from the rest of the lookup. The list of excluded nodes is sent
// with every routing request. Without it, the preceding node would keep naming the same dead nodes, and the lookup
// would fail although a live route exists (mutant avoid-none).
func (w *Walk) avoidFailed(node lead, err error) {
	if mutant.AvoidNone.On() {
		return
	}
	w.avoid = append(w.avoid, node.ID)
	if !errors.Is(err, env.ErrNotSoon) {
		w.Dead = append(w.Dead, node.ID)
	}
	// One late node may just be slow. If two are late, the delay is probably in this server or its network link, and
	// skipping further nodes would not help.
	if w.lateNodes() >= 2 {
		w.patient = true
	}
}

// avoidDeadEnd excludes a node that has responded, but knows no usable next hop. Otherwise the nodes before it would
// name it again.
func (w *Walk) avoidDeadEnd(node lead) {
	if !node.isEntry() {
		w.avoid = append(w.avoid, node.ID)
	}
}

// lateNodes returns how many of the avoided nodes may be alive. The count includes dead ends.
func (w *Walk) lateNodes() int { return len(w.avoid) - len(w.Dead) }

// restartPatiently starts the lookup again. From now on, the lookup also asks the nodes that were late, and waits the
// full timeout for every node.
func (w *Walk) restartPatiently() {
	w.avoid = slices.Clone(w.Dead)
	w.patient = true
	w.restarted = true
	w.start(w.entry)
}
