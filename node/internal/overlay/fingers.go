package overlay

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
)

// FixFinger is fix_fingers in [ToN] Fig. 6. It refreshes one finger, and returns how long to wait before the next call.
// A pass refreshes all fingers in clockwise order, one every Config.FixFingersInterval. The pause between two passes is
// ten times as long, unless Config.PlainMaintenance is set.
func (n *Node) FixFinger(ctx context.Context) time.Duration {
	if pause := n.overlay.Backoff(); pause > 0 { // fingers only shorten lookups, and each may need new connections
		return pause
	}
	if due := n.overlay.fingersDue.Load(); due != nil && n.overlay.Steady().Before(*due) {
		return due.Sub(n.overlay.Steady())
	}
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
	finger, err := n.findFinger(ctx, target)
	if err != nil {
		return interval
	}
	more := n.setFinger(cursor, finger)
	if !more {
		n.finishPass(ctx)
		return pause
	}
	return interval
}

// PostponeFingers makes the local nodes keep their fingers for the given time.
func (o *Overlay) PostponeFingers(d time.Duration) { o.fingersDue.Store(new(o.Steady().Add(d))) }

// findFinger returns the finger for the interval that begins at start.
//
// Deviation: [ToN] looks up every finger. That would connect a server to most others, although a complete routing table
// already names the candidates, and gossip measures their round-trip times.
func (n *Node) findFinger(ctx context.Context, start ring.ID) (ring.Ref, error) {
	if n.trustsRoster() {
		if owner, ok := n.overlay.PresumedView(start); ok && !n.overlay.Suspected(owner.Self) {
			return n.fastest(n.candidates(owner)), nil
		}
	}
	owner, err := n.fingerOwner(ctx, start)
	if err != nil || !n.overlay.usesProximity() {
		return owner.Self, err
	}
	return n.chooseFinger(ctx, n.candidates(owner)), nil
}

// trustsRoster reports whether the routing table may replace the RPCs of fix_fingers. The table cannot know that gossip
// has missed some servers, so it must also agree with n's successor list, which does not depend on gossip.
func (n *Node) trustsRoster() bool {
	if n.overlay.Config.PlainMaintenance || n.overlay.Rules != nil {
		return false
	}
	presumed, ok := n.overlay.PresumedView(n.Self.ID)
	return ok && slices.Equal(presumed.Succs, n.Snap.Load().View.Succs)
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
	if n.overlay.usesProximity() && !n.trustsRoster() {
		n.measureUnknown(ctx, n.Snap.Load().View.Succs)
	}
}
