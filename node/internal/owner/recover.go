package owner

import (
	"context"
	"errors"
	"fmt"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Recover implements Process.Recover. It runs forced elections for the unavailable parts of the given key range. A
// forced election proceeds without a quorum, so it loses the writes that only the missing replicas have stored.
func (o *Owner) Recover(ctx context.Context, within ring.Arc) error {
	if !o.Ready() {
		return fmt.Errorf("recover: %w", kv.ErrNotReady)
	}
	var errs []error
	parts := 0
	for _, n := range o.Nodes {
		var arcs []ring.Arc
		for _, why := range n.ClosedArcs() {
			arcs = append(arcs, why.Arc.Overlap(within)...)
		}
		parts += len(arcs)
		if len(arcs) > 0 {
			errs = append(errs, n.forceElection(ctx, arcs))
		}
	}
	if parts == 0 {
		return fmt.Errorf("recover: %w: %s has no unavailable keys in key range %v", kv.ErrInvalid, o.Address, within)
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	return nil
}

// forceElection makes the node the owner of arcs with the votes of only the remaining replicas, and drops the other
// replicas.
func (n *Node) forceElection(ctx context.Context, arcs []ring.Arc) error {
	if !n.electing.CompareAndSwap(false, true) {
		return errBusy
	}
	err := n.elect(ctx, arcs, true)
	n.electing.Store(false)
	n.electAfter(0)
	return err
}
