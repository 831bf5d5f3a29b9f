package replica

import (
	"errors"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A key range in which the store has lost records to corruption is damaged (kv.Store.Lost). One rule applies to every
// reader: a damaged range proves nothing. That includes the records that are present, because the store has forgotten
// the versions that would have kept older records out. The replica still keeps its promises and accepts writes there.
//
// The damage ends only after a complete copy from an intact source, which began after the store had removed the
// unreadable data. See docs/decisions/0055-damaged-ranges.md.

// ErrDamaged is the error for an access that would rely on a damaged key range.
var ErrDamaged = errlike.New(kv.ErrCorrupt, "the replica has lost records to corruption, and has not restored them from other replicas yet")

// Lost returns the damaged key ranges, and makes sure that their repair is running.
func (r *Replica) Lost() []ring.Arc {
	lost := r.Store.Lost()
	if len(lost) > 0 {
		r.Overseer.RepairDamage()
	}
	return lost
}

// Damaged reports whether any part of a key range is damaged.
func (r *Replica) Damaged(arc ring.Arc) bool { return arcset.Overlaps(r.Lost(), arc) }

// DamagedAt reports whether a ring position is damaged.
func (r *Replica) DamagedAt(at ring.ID) bool { return arcset.Contains(r.Lost(), at) }

// DamageGuard tells whether reads of the store were free of damage. The reads themselves may find the corruption, so the
// caller obtains the guard before them, and asks it afterward.
type DamageGuard struct {
	replica *Replica
	refills uint64
}

// GuardReads returns a guard for the reads that follow.
func (r *Replica) GuardReads() DamageGuard { return DamageGuard{r, r.refills.ended.Load()} }

// Intact reports whether a key range has been intact throughout. A refill that has ended meanwhile counts as damage
// wherever it was, which only costs a retry.
func (g DamageGuard) Intact(arc ring.Arc) bool { return !g.replica.Damaged(arc) && g.noRefill() }

// IntactAt is Intact for one ring position.
func (g DamageGuard) IntactAt(at ring.ID) bool { return !g.replica.DamagedAt(at) && g.noRefill() }

func (g DamageGuard) noRefill() bool { return g.replica.refills.ended.Load() == g.refills }

// holdings returns the promises and digests of some key ranges. It divides them at the ends of the damaged ranges, so
// that the rest can still be elected (mutant DamageSpreads).
func (r *Replica) holdings(arcs []ring.Arc) ([]kv.Holding, error) {
	// Bound: each further iteration requires that the store has found or repaired corruption.
	for {
		var all []kv.Holding
		var parts []ring.Arc
		lost := r.Lost()
		for _, arc := range arcs {
			for _, promise := range r.Promises.Within(arc) {
				damaged, intact := arcset.Split(lost, promise.Arc)
				if len(damaged) > 0 && mutant.DamageSpreads.On() {
					damaged, intact = []ring.Arc{promise.Arc}, nil
				}
				for i, part := range slices.Concat(damaged, intact) {
					promise.Arc = part
					all, parts = append(all, kv.Holding{Deed: promise, Damaged: i < len(damaged)}), append(parts, part)
				}
			}
		}
		sums, err := r.Store.Digest(parts)
		if err != nil {
			return nil, err
		}
		for i := range sums {
			all[i].Summary, all[i].Unreadable = sums[i], all[i].Damaged && !r.Refillable(parts[i])
		}
		if slices.Equal(lost, r.Lost()) {
			return all, nil
		}
	}
}

// BeginRefills prepares the damaged key ranges for a copy, as far as the store has removed their unreadable data. Only
// the task that repairs the damage may call it, and not during a copy of its own.
func (r *Replica) BeginRefills() {
	for _, lost := range r.Store.Lost() {
		for _, arc := range r.refills.unprepared([]ring.Arc{lost}) {
			mark, err := r.Store.BeginRefill(arc)
			if err != nil {
				continue // The store reports why, and the next call tries again.
			}
			for _, promise := range r.Promises.Within(arc) {
				r.refills.add(refill{promise.Arc, mark, promise.Promised})
			}
		}
	}
}

// Refillable reports whether a copy that begins now can end all damage in a key range.
func (r *Replica) Refillable(arc ring.Arc) bool {
	damaged, _ := arcset.Split(r.Lost(), arc)
	return len(r.refills.unprepared(damaged)) == 0
}

// EndRefill ends the damage in a key range, after the task that calls BeginRefills has copied it from an intact owner.
func (r *Replica) EndRefill(arc ring.Arc) error {
	return r.EndRefillBy(kv.Ballot{Epoch: math.MaxUint64}, arc)
}

// EndRefillBy ends the damage in a key range whose records a candidate or an owner has replaced. That copy began after
// this server's promise of the ballot. If the range was not prepared by then, the copy may have missed records, or may
// have left some that a corrupt block was hiding, and EndRefillBy fails.
func (r *Replica) EndRefillBy(by kv.Ballot, arc ring.Arc) error {
	if !r.Damaged(arc) {
		return nil
	}
	var errs []error
	for _, part := range r.refills.take(arc, by) {
		r.refills.ended.Add(1)
		errs = append(errs, r.Store.EndRefill(part.arc, part.mark))
	}
	if r.Damaged(arc) {
		return errors.Join(append(errs, ErrDamaged)...)
	}
	return nil
}

// checkFilled ends the damage wherever an election result certifies this replica. If that fails, the replica must
// reject the result (mutant DamagedFilled).
func (r *Replica) checkFilled(result *kv.Promise) error {
	if result.Filled.IsZero() || !r.Damaged(result.Arc) || mutant.DamagedFilled.On() {
		return nil
	}
	for _, own := range r.Promises.Within(result.Arc) {
		if own.Promised != result.Filled || own.Filled == result.Filled {
			continue // Settle leaves Promise.Filled as it is.
		}
		if err := r.EndRefillBy(result.Filled, own.Arc); err != nil {
			return err
		}
	}
	return nil
}
