package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file injects corrupt blocks, and plays the operator who deals with them after the faults have ended. Nothing
// keeps two replicas from losing the same key, so some key ranges need that operator.

// corruptDisks gives each host one corrupt block. Most blocks wait for the next crash, stop or start of any server,
// because a recovery reads cold data, and has fewer replicas to spare.
func (r *runner) corruptDisks(f injection) func() {
	for _, h := range f.hosts {
		corrupt := func() { r.corruptBlock(h, f.rng, f.hit) }
		if f.rng.chance(0.75) && r.s.hasRecoveries() {
			r.faults.corruptions = append(r.faults.corruptions, corrupt)
		} else {
			corrupt()
		}
	}
	return nil
}

// recoveryBegins injects the corrupt blocks that were waiting for a recovery.
func (r *runner) recoveryBegins() {
	waiting := r.faults.corruptions
	r.faults.corruptions = nil
	for _, corrupt := range waiting {
		corrupt()
	}
}

// corruptBlock hides a corrupt block under some adjacent records of a host.
func (r *runner) corruptBlock(h *Host, rng *Rand, hit func()) {
	if h.mem == nil || r.calm {
		return
	}
	entries, _ := h.mem.List(ring.FullArc(), node.Cursor{}, int(h.mem.Stats().Records)) // a store in memory never fails
	if len(entries) == 0 {
		return
	}
	entries = entries[rng.IntN(len(entries)):]
	entries = entries[:min(len(entries), 1+rng.IntN(16))]
	b := corruptBlock{
		arc:     ring.Arc{After: entries[0].Place.Prev(), Through: entries[len(entries)-1].Place},
		salvage: time.Duration(float64(500*time.Millisecond) * factor(rng, 10)),
	}
	if rng.chance(0.75) {
		b.cachedBy = h.process
	}
	for _, e := range entries {
		flushed := e.Version.Millis() < millis(r.w.now-time.Second) // a newer record is still in the memtable
		if rng.chance(0.9) && flushed {
			b.records = append(b.records, e)
		}
	}
	c := &h.trait().corruption
	c.hidden = append(c.hidden, b)
	hit()
	r.event(faultCorrupt, h.Number(), b.arc.String())
}

// corruptionFound implements Options.corrupted.
func (r *runner) corruptionFound(h *Host, lost []node.Entry) {
	r.event("corrupt-found", h.Number(), "")
	c := r.checker
	if c == nil {
		return
	}
	c.lastLoss = r.w.now
	for _, e := range lost {
		if k := c.keys[string(e.Key)]; k != nil && !k.acked.version.Newer(e.Version) {
			k.copies = max(k.copies-1, 0)
			r.forgiveUnnoticed(k)
		}
	}
}

func (s *Scenario) hasFault(kind string) bool {
	return slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Kind == kind })
}

func (s *Scenario) hasRecoveries() bool {
	return len(s.Churn) > 0 || s.hasFault(FaultCrash) || s.hasFault(FaultRolling)
}

// damagedHost returns a running host that has lost records, or nil.
func (w *World) damagedHost() *Host {
	for _, h := range w.hosts {
		if h.Running() && len(h.lostArcs()) > 0 {
			return h
		}
	}
	return nil
}

// repairCorruption scrubs all disks, and waits until no server lacks records. It recovers only the key ranges that have
// no intact quorum. All others must heal by themselves.
func (r *runner) repairCorruption() {
	for _, h := range r.w.hosts {
		h.discover(func(*corruptBlock) bool { return true })
	}
	for end := r.w.now + r.s.Heal; r.w.now < end; {
		r.w.Sleep(opensWithin) // the servers that were down have returned by then
		if r.w.damagedHost() == nil {
			return
		}
		for _, h := range r.w.hosts {
			r.recoverDamaged(h)
		}
	}
	if h := r.w.damagedHost(); h != nil {
		r.checker.report(CheckHeal, fmt.Sprintf("%v after the faults ended, %s still lacks the records of the corrupt key ranges %v", r.s.Heal, h.addr, h.lostArcs()), h.Number())
	}
}

// recoverDamaged runs "chord recover" for those of a host's unavailable key ranges that corruption has left without an
// intact quorum.
func (r *runner) recoverDamaged(h *Host) {
	if !h.Running() {
		return
	}
	for _, n := range h.process.Status().Nodes {
		for _, closed := range n.Closed {
			promises := r.allPromises()
			d := r.newestPromises([]placedKey{{id: closed.Arc.Through}}, promises)[0]
			if d == nil {
				continue
			}
			up := r.runningReplicas(d, promises)
			intact := slices.DeleteFunc(slices.Clone(up), func(m node.Member) bool {
				rolledBack := func(e node.Promise) bool {
					covers := e.Arc.Contains(closed.Arc.Through)
					e.Arc = closed.Arc
					return covers && awaitsRefill(m, e, promises)
				}
				return arcset.Contains(r.w.Host(hostOf(m)).lostArcs(), closed.Arc.Through) || slices.ContainsFunc(slices.Concat(promises...), rolledBack)
			})
			suffices := func(group []node.Member) bool {
				others := slices.DeleteFunc(slices.Clone(group), func(m node.Member) bool { return slices.ContainsFunc(intact, m.Is) })
				return isMajority(group, up) && !isMajority(group, others)
			}
			hasQuorum := suffices(d.Group) && (len(d.Before) == 0 || suffices(d.Before))
			if hasQuorum || len(intact) == len(up) {
				continue
			}
			r.forgive(closed.Arc, up)
			r.event("recover", h.Number(), closed.Arc.String())
			_ = h.Call(func() { _ = h.process.Recover(context.Background(), closed.Arc) }) // the next round tries again
		}
	}
}

// forgive exempts from the checks the writes in a key range that none of the given replicas has. A write that is intact
// on any of them must survive the recovery.
func (r *runner) forgive(arc ring.Arc, replicas []node.Member) {
	r.recovered = true
	for _, k := range r.checker.sorted {
		holds := func(m node.Member) bool { return !k.acked.version.Newer(r.checker.synced(hostOf(m), k.key)) }
		if arc.Contains(k.id) && !slices.ContainsFunc(replicas, holds) {
			k.lost = true
		}
	}
	if r.answers != nil { // Reads may also have returned writes that were never acknowledged.
		r.answers.recovered = append(r.answers.recovered, arc)
	}
}

// forgiveUnnoticed exempts a write whose last copy corruption has just destroyed, if a rollback has taken it from
// another disk. That disk looks intact, so no server can tell that the write is gone.
func (r *runner) forgiveUnnoticed(k *keyHistory) {
	if !k.rolledBack.IsZero() && k.rolledBack == k.acked.version && len(r.checker.holders(k, k.acked.version)) == 0 {
		r.forgive(ring.Arc{After: k.id.Prev(), Through: k.id}, nil)
	}
}
