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
	skipped := n.skipPass()
	if skipped {
		return pause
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

// stablePassEvery is how many passes over the fingers become one in a stable ring.
const stablePassEvery = 30

// skipPass skips the next pass over the fingers if it would most likely change nothing, and reports whether it has.
//
// Deviation: [ToN] refreshes fingers constantly. With a complete routing table they are only a fallback, and gossip
// reports the changes that outdate them.
func (n *Node) skipPass() bool {
	reports := n.overlay.Contacts.reports.Load()
	seen := n.reportsSeen.Swap(reports)
	if seen != reports || !n.overlay.Stable() {
		n.stablePasses.Store(0)
	}
	// The first pass may have begun before the change.
	if passes := n.stablePasses.Load(); passes < 2 || passes%stablePassEvery == 0 {
		return false
	}
	n.stablePasses.Add(1)
	return true
}

// finishPass ends a pass over the fingers by measuring unknown round-trip times to successors, because successors can
// be next hops too.
func (n *Node) finishPass(ctx context.Context) {
	n.stablePasses.Add(1)
	if n.overlay.usesProximity() {
		n.measureUnknown(ctx, n.Snap.Load().View.Succs)
	}
}
