package overlay

import (
	"context"
	"time"
)

// FixFinger is fix_fingers in [ToN] Fig. 6. It refreshes one finger, and returns how long to wait before the next call.
// A pass refreshes all fingers in clockwise order, one every Config.FixFingersInterval. The pause between two passes is
// ten times as long, unless Config.PlainMaintenance is set.
func (n *Node) FixFinger(ctx context.Context) time.Duration {
	interval := n.overlay.Config.FixFingersInterval
	plain := n.overlay.Config.PlainMaintenance
	pause := 10 * interval
	if plain {
		pause = interval
	}
	s := n.Snap.Load()
	if len(s.View.Succs) < n.overlay.Config.Successors {
		return pause // the successor list covers the whole ring, so no finger is needed
	}
	target, cursor, ok := n.nextFinger()
	if !ok && plain {
		target, cursor, ok = n.nextFinger() // the first finger of the next pass
	}
	if !ok {
		n.finishPass(ctx)
		return pause
	}
	owner, err := n.fingerOwner(ctx, target)
	if err != nil {
		return interval
	}
	finger := owner.Self
	if n.overlay.usesProximity() {
		finger = n.chooseFinger(ctx, n.candidates(owner))
	}
	more := n.setFinger(cursor, finger)
	if !more {
		n.finishPass(ctx)
		return pause
	}
	return interval
}

// finishPass ends a pass over the fingers by measuring unknown round-trip times to successors, because successors can
// be next hops too.
func (n *Node) finishPass(ctx context.Context) {
	if n.overlay.usesProximity() {
		n.measureUnknown(ctx, n.Snap.Load().View.Succs)
	}
}
