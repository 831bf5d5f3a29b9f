package client

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/ring"
)

// An operation on the whole ring has at most fanOut RPCs in flight.
const (
	fanOutBits = 6
	fanOut     = 1 << fanOutBits
)

// piece is a part of one of the key ranges in a list.
type piece struct {
	ring.Arc
	of int // index in the list
}

func arcsOf(pieces []piece) []ring.Arc {
	arcs := make([]ring.Arc, len(pieces))
	for i, p := range pieces {
		arcs[i] = p.Arc
	}
	return arcs
}

// divide returns the parts of some pieces that are inside a key range, and those outside.
func divide(pieces []piece, by ring.Arc) (inside, outside []piece) {
	if by.IsFull() {
		return pieces, nil
	}
	for _, p := range pieces {
		for _, arc := range p.Overlap(by) {
			inside = append(inside, piece{arc, p.of})
		}
		for _, arc := range p.Overlap(ring.Arc{After: by.Through, Through: by.After}) {
			outside = append(outside, piece{arc, p.of})
		}
	}
	return inside, outside
}

// assignment holds pieces by the address of their presumed owner.
type assignment struct {
	mu     sync.Mutex
	pieces map[string][]piece
}

// add assigns what it can to a virtual node and its successors, and returns the rest. The first piece must begin in the
// key range of that node.
func (a *assignment) add(pieces []piece, view ring.View) (rest []piece) {
	a.mu.Lock()
	defer a.mu.Unlock()
	after := pieces[0].After
	for _, n := range append([]ring.Ref{view.Self}, view.Succs...) {
		var owned []piece
		if owned, pieces = divide(pieces, ring.Arc{After: after, Through: n.ID}); len(owned) > 0 {
			a.pieces[n.Addr] = append(a.pieces[n.Addr], owned...)
		}
		after = n.ID
	}
	return pieces
}

// byOwner divides key ranges among the servers that own them according to the successor lists, which may be stale.
// With guess, it prefers the local server's routing table, which costs no RPC but may still list a dead server.
//
// A successor list covers many virtual nodes, so that takes fewer RPCs than the ring has virtual nodes. The first list
// shows how large the ring is. The rest of the ring is divided into sectors, which are read concurrently.
func (c *Client) byOwner(ctx context.Context, arcs []ring.Arc, guess bool) (map[string][]piece, error) {
	if len(arcs) == 0 {
		return nil, nil
	}
	pieces := make([]piece, len(arcs))
	for i, arc := range arcs {
		pieces[i] = piece{arc, i}
	}
	first, err := c.viewAfter(ctx, arcs[0].After, ring.Ref{}, guess)
	if err != nil {
		return nil, err
	}
	a := &assignment{pieces: make(map[string][]piece)}
	rest := a.add(pieces, first)
	lists := 1 / ring.Arc{After: arcs[0].After, Through: lastOf(first).ID}.Share()
	sectors, ctx := errgroup.WithContext(ctx)
	size := ring.PowerOfTwo(ring.Bits - min(max(int(math.Log2(lists)), 1), fanOutBits))
	// Bound: after at most fanOut sectors, the loop has gone round the ring.
	for after := lastOf(first).ID; len(rest) > 0; after = after.Add(size) {
		var inside []piece
		inside, rest = divide(rest, ring.Arc{After: after, Through: after.Add(size)})
		sectors.Go(func() error { return c.assignSector(ctx, a, inside, guess) })
	}
	err = sectors.Wait()
	return a.pieces, err
}

// assignSector reads successor lists until they cover the pieces.
func (c *Client) assignSector(ctx context.Context, a *assignment, pieces []piece, guess bool) (err error) {
	// Bound: each iteration assigns the pieces up to at least one more virtual node.
	for view := (ring.View{}); len(pieces) > 0; pieces = a.add(pieces, view) {
		if view, err = c.viewAfter(ctx, pieces[0].After, lastOf(view), guess); err != nil {
			return err
		}
	}
	return nil
}

// viewAfter returns the first virtual node after a position, with its successors. If the node known is at that position,
// it saves the lookup.
func (c *Client) viewAfter(ctx context.Context, after ring.ID, known ring.Ref, guess bool) (ring.View, error) {
	if here := c.cfg.Here; guess && here != nil && here.Presumed != nil {
		if view, ok := here.Presumed(after.Next()); ok {
			return view, nil
		}
	}
	if !known.IsZero() && known.ID == after {
		if view, err := c.askNeighbors(ctx, known); err == nil && len(view.Succs) > 0 {
			return ring.View{Self: view.Succs[0], Succs: view.Succs[1:]}, nil
		}
	}
	trace, err := c.Lookup(ctx, after.Next(), nil)
	return trace.Owner, err
}

// lastOf returns the last virtual node of a view.
func lastOf(view ring.View) ring.Ref {
	if len(view.Succs) == 0 {
		return view.Self
	}
	return view.Succs[len(view.Succs)-1]
}
