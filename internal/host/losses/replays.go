package losses

import (
	"cmp"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// The confirmations of peers spread with the open entries, so the missed disks need not all run at the same time. The
// first server that has all confirmations of an entry acknowledges it, which earlier releases understand. forced.Loss
// has the argument.

// ReplayOf returns the field Replay of an entry. The argument may be nil.
func ReplayOf(loss *forced.Loss) *chordv1.AwaitedReplay {
	if loss == nil {
		return nil
	}
	r := &chordv1.AwaitedReplay{Epoch: loss.Ballot.Epoch, Owner: loss.Ballot.Owner[:], Disks: convert[uint64](loss.Missed)}
	for _, arc := range loss.Arcs {
		r.Arcs = append(r.Arcs, &chordv1.Arc{After: arc.After[:], Through: arc.Through[:]})
	}
	return r
}

// lossOf is the inverse of ReplayOf. It also returns nil for a malformed entry, which then waits for an operator.
func lossOf(r *chordv1.AwaitedReplay) *forced.Loss {
	const idBytes = len(ring.ID{})
	if len(r.GetOwner()) != idBytes || len(r.GetDisks()) == 0 {
		return nil
	}
	loss := &forced.Loss{Missed: convert[forced.Disk](r.GetDisks())}
	loss.Ballot.Epoch, loss.Ballot.Owner = r.GetEpoch(), ring.ID(r.GetOwner())
	for _, arc := range r.GetArcs() {
		if len(arc.GetAfter()) != idBytes || len(arc.GetThrough()) != idBytes {
			return nil
		}
		loss.Arcs = append(loss.Arcs, ring.Arc{After: ring.ID(arc.GetAfter()), Through: ring.ID(arc.GetThrough())})
	}
	return loss
}

func convert[To, From ~uint64](from []From) (to []To) {
	for _, n := range from {
		to = append(to, To(n))
	}
	return to
}

func confirmationsOf(e *chordv1.ForcedElection, all []*chordv1.ReplayConfirmation) (own []forced.Confirmation) {
	for _, c := range all {
		if c.GetElection() == e.GetId() {
			own = append(own, forced.Confirmation{Disk: forced.Disk(c.GetDisk()), Partners: convert[forced.Disk](c.GetPartners())})
		}
	}
	return own
}

// undone reports whether all disks that an entry awaits have confirmed their replays.
func undone(e *chordv1.ForcedElection, all []*chordv1.ReplayConfirmation) bool {
	loss := lossOf(e.GetReplay())
	return loss != nil && len(loss.Awaited(confirmationsOf(e, all))) == 0
}

// stillNeeded returns the confirmations of the open entries, each once, and in the same order on all servers.
func stillNeeded(all []*chordv1.ReplayConfirmation, open []*chordv1.ForcedElection) []*chordv1.ReplayConfirmation {
	all = slices.DeleteFunc(all, func(c *chordv1.ReplayConfirmation) bool {
		return !slices.ContainsFunc(open, func(e *chordv1.ForcedElection) bool { return e.GetId() == c.GetElection() })
	})
	compare := func(a, b *chordv1.ReplayConfirmation) int {
		return cmp.Or(cmp.Compare(a.GetElection(), b.GetElection()), cmp.Compare(a.GetDisk(), b.GetDisk()), slices.Compare(a.GetPartners(), b.GetPartners()))
	}
	slices.SortFunc(all, compare)
	return slices.CompactFunc(all, func(a, b *chordv1.ReplayConfirmation) bool { return compare(a, b) == 0 })
}

func partnersOf(r *chordv1.LossRecord) (all forced.Partners) {
	for _, p := range r.GetPartners() {
		all = append(all, forced.Partner{Disk: forced.Disk(p.GetDisk()), Epoch: p.GetEpoch()})
	}
	return all
}

// AddPartners records the arguments of forced.Hooks.Abandoning. It does not wait for the disk.
func (l *Ledger) AddPartners(epoch uint64, disks []forced.Disk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := partnersOf(l.record)
	all := known.With(epoch, disks...)
	if slices.Equal(all, known) {
		return
	}
	next := &chordv1.LossRecord{Open: l.record.GetOpen(), Acknowledged: l.record.GetAcknowledged(), Confirmations: l.record.GetConfirmations()}
	for _, p := range all {
		next.Partners = append(next.Partners, &chordv1.ReplayPartner{Disk: uint64(p.Disk), Epoch: p.Epoch})
	}
	l.record = next
}

// AddLostRecords keeps this server's future confirmations from clearing any forced election up to an epoch, or any that
// it has learned of. It does not wait for the disk.
func (l *Ledger) AddLostRecords(epoch uint64) {
	for _, p := range l.current().GetPartners() {
		epoch = max(epoch, p.GetEpoch())
	}
	l.AddPartners(epoch, []forced.Disk{forced.LostRecords})
}

// Confirm adds this server's confirmation to each entry that awaits it, and for which replayed returns true.
func (l *Ledger) Confirm(own forced.Disk, replayed func(*forced.Loss) bool) {
	r := l.current()
	confirmed := new(chordv1.LossRecord)
	for _, e := range r.GetOpen() {
		loss := lossOf(e.GetReplay())
		if loss == nil || !slices.Contains(loss.Awaited(confirmationsOf(e, r.GetConfirmations())), own) {
			continue
		}
		if !replayed(loss) {
			continue
		}
		// The partners are complete only now. Without any, the server has rejoined while it ran an earlier release, which
		// recorded neither its partners nor the records that it lost.
		if partners := convert[uint64](partnersOf(l.current()).Since(loss.Ballot.Epoch)); len(partners) > 0 {
			confirmed.Confirmations = append(confirmed.Confirmations, &chordv1.ReplayConfirmation{Election: e.GetId(), Disk: uint64(own), Partners: partners})
		}
	}
	if len(confirmed.GetConfirmations()) > 0 {
		l.merge(confirmed)
	}
}
