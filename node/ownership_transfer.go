package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A server steps aside when it is about to stop, or when it is full or too slow. The ring routes around its virtual
// nodes, as it does when a server leaves, so their successors are elected as owners while the server still responds.
// The server stays in all its replica sets, keeps its data, and forwards client requests. It reports itself as joining
// (Granted.Joining) because it may take its positions back, so owners do not move its data elsewhere.

// StepAside transfers the ownership of all the server's key ranges to other servers, much like a leadership transfer in
// Raft. It returns once the new owners no longer need this server. It keeps serving each range until the range has a
// new owner. The server gives up only the ownership: it remains a replica of the ranges.
//
// StepAside returns ErrUnreachable if no other server can take over. It can also return ErrNotReady or ctx's error.
func (p *Process) StepAside(ctx context.Context) error {
	p.health.active.Store(false) // otherwise checkStore would take the positions back once the store is healthy
	if p.replica == nil {
		return p.stepAside(ctx)
	}
	owned := p.owner.Ranges.All()
	if err := p.stepAside(ctx); err != nil {
		return err
	}
	if err := p.owner.AwaitSuccessors(ctx, owned); err != nil {
		return fmt.Errorf("wait for the new owners of the key ranges: %w", err)
	}
	return nil
}

func (p *Process) stepAside(ctx context.Context) error {
	if !p.env.Ready() {
		return fmt.Errorf("hand off key ranges: %w", ErrNotReady)
	}
	for _, n := range p.ring.Nodes {
		n.Aside.Store(true)
	}
	// Bound: ctx has a deadline. The loop also ends when no neighbor responds.
	for wait := 5 * time.Millisecond; p.replica != nil; wait = min(2*wait, p.env.Config.RingTimeout/4) {
		heard := p.announce(ctx)
		if !heard {
			return errlike.New(ErrUnreachable, "hand off key ranges: no other server in the ring responds")
		}
		waiting, cancel := p.env.Runtime.WithTimeout(ctx, wait)
		for len(p.owner.Ranges.All()) > 0 {
			if err := p.env.Runtime.Await(waiting, p.owner.Ranges.Await); err != nil {
				break
			}
		}
		cancel()
		if len(p.owner.Ranges.All()) == 0 {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%d key ranges have not been handed off to other servers: %w", len(p.owner.Ranges.All()), ctx.Err())
		}
	}
	return nil
}

// announce asks the neighbors of the local virtual nodes to stabilize, so that the predecessors link past those nodes.
// It reports whether any neighbor has responded.
func (p *Process) announce(ctx context.Context) (heard bool) {
	var to, from []ring.Ref
	for _, n := range p.ring.Nodes {
		view := n.Snap.Load().View
		for _, r := range []ring.Ref{view.Pred, kv.FirstSuccessor(view)} {
			if r.Addr != p.env.Address && !r.IsZero() {
				to, from = append(to, r), append(from, n.Self)
			}
		}
	}
	p.env.Runtime.Gather(len(to), func(i int) error { return p.ring.CallChanged(ctx, to[i], from[i]) }, nil, func(_ int, err error) (enough bool) {
		heard = heard || err == nil
		return false
	})
	return heard
}

// takeBack returns the local virtual nodes to the ring, one at a time. Once its neighbors have accepted a node, the
// node starts an election for its key range.
//
// If no other server is left, the local nodes are the whole ring. They have dropped each other as neighbors while they
// stood aside, so takeBack links them directly.
func (p *Process) takeBack(ctx context.Context) error {
	if p.ring.Solitary() {
		for _, n := range p.ring.Nodes {
			n.Update(func(st *ring.State) bool {
				st.Ideal(p.Nodes())
				return true
			})
			n.Aside.Store(false)
		}
		for _, n := range p.owner.Nodes {
			n.Resume()
		}
		return nil
	}
	var errs []error
	for _, n := range p.ring.Nodes {
		if !n.Aside.Load() {
			continue
		}
		n.SetServing(false)
		n.Aside.Store(false)
		if err := n.Accepted(ctx); err != nil { // stabilization will link n later
			errs = append(errs, fmt.Errorf("return virtual node %v to the ring: %w", n.Self, err))
		}
		n.SetServing(true)
		p.owner.Nodes[n.Index].Resume()
	}
	return errors.Join(errs...)
}
