package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/ring"
)

// The backups of a ring are taken at different moments, and a replica that is catching up holds an arbitrary mix of old
// and new records. The newest version of an independent record is always valid. Linked records (see Legacy.Linked) are
// valid only together, so in each key range they come from the best source, which is the first of these that exists:
//
//  1. The backup of the range's owner. An owner stores every write before it acknowledges the write, so its store is
//     the state of the range at one moment. If several servers owned the range in turn, the newest ballot wins.
//     An owner that was paused or partitioned may have been replaced without knowing it, and lack later writes.
//     An unconfirmed backup (see Legacy.Confirmed) therefore counts only if no backup followed a newer ballot.
//  2. The backups of a majority of the replicas that were in sync with one owner. Together they have every write that
//     was acknowledged before the first of them was taken, but they may have only some of the later writes.
//  3. All backups.

// backup is a server that takes part in re-creating a ring, with its Legacy.Followed and Legacy.Confirmed.
type backup struct {
	Candidate
	followed  []OwnedRange
	confirmed bool
}

// backupsOf asks each server in list which owners it followed in the old ring.
func (h *recreation) backupsOf(ctx context.Context, list []Candidate) ([]backup, error) {
	p := h.j.Process
	backups := make([]backup, len(list))
	for i, c := range list {
		backups[i].Candidate = c
		if c.Process.Process == p.env.Identity.Process {
			backups[i].followed, backups[i].confirmed = h.j.Legacy.Followed, h.j.Legacy.Confirmed
			continue
		}
		call, cancel := p.env.Runtime.WithTimeout(ctx, p.env.Config.RingTimeout)
		hello, err := h.j.Around.Hello(call, c.Addr)
		cancel()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Addr, err)
		}
		if hello.Process.Process != c.Process.Process || hello.Was != h.a.old || !hello.Cluster.IsZero() {
			return nil, errlike.New(ErrNotReady, "%s is not waiting to re-create the ring", c.Addr)
		}
		backups[i].followed, backups[i].confirmed = hello.Followed, hello.Confirmed
	}
	return backups, nil
}

// splitByBackups cuts arc wherever a followed range begins or ends, so that each part has one set of sources.
func splitByBackups(arc ring.Arc, backups []backup) (parts []ring.Arc) {
	var cuts []ring.ID
	for _, b := range backups {
		for _, r := range b.followed {
			for _, id := range []ring.ID{r.Arc.After, r.Arc.Through} {
				if id != arc.Through && arc.Contains(id) {
					cuts = append(cuts, id)
				}
			}
		}
	}
	slices.SortFunc(cuts, func(a, b ring.ID) int { return ring.Distance(arc.After, a).Compare(ring.Distance(arc.After, b)) })
	after := arc.After
	for _, id := range append(slices.Compact(cuts), arc.Through) {
		parts, after = append(parts, ring.Arc{After: after, Through: id}), id
	}
	return parts
}

// sourcesAt returns the indexes of the backups that supply the linked records at a ring position, and whether the
// source is the backup of an owner. Every server computes the same result.
func sourcesAt(at ring.ID, backups []backup, replicas int) (sources []int, owner bool) {
	ballots := make([]Ballot, len(backups))
	var newest Ballot
	for i, b := range backups {
		if j := slices.IndexFunc(b.followed, func(r OwnedRange) bool { return r.Arc.Contains(at) }); j >= 0 {
			ballots[i] = b.followed[j].By
		}
	}
	for i, b := range backups {
		if !b.confirmed && slices.ContainsFunc(ballots, func(other Ballot) bool { return other.Newer(ballots[i]) }) {
			continue
		}
		if ballots[i].Newer(newest) && slices.Contains(b.Process.Nodes(), ballots[i].Owner) {
			sources, newest = []int{i}, ballots[i]
		}
	}
	if sources != nil {
		return sources, true
	}
	following := func(keep func(Ballot) bool) (indexes []int) {
		for i, ballot := range ballots {
			if keep(ballot) {
				indexes = append(indexes, i)
			}
		}
		return indexes
	}
	sources = following(func(Ballot) bool { return true })
	for _, ballot := range ballots {
		if same := following(func(b Ballot) bool { return b == ballot }); ballot.Newer(newest) && 2*len(same) > replicas {
			sources, newest = same, ballot
		}
	}
	return sources, false
}

// restore fetches the records that arc will have in the new ring, and reports whether they include the backup of an
// owner.
//
// The other servers do the same concurrently, and restore may run again after a crash. Both are safe, because a source
// receives linked records only from other sources, and nobody takes linked records from a server that is not a source.
func (h *recreation) restore(ctx context.Context, arc ring.Arc, backups []backup) (owner bool, err error) {
	p, linked := h.j.Process, h.j.Legacy.Linked
	self := slices.IndexFunc(backups, func(b backup) bool { return b.Process.Process == p.env.Identity.Process })
	sources, owner := sourcesAt(arc.Through, backups, p.env.Config.Replicas)
	from := func(i int) reconcile.Comparison {
		return reconcile.Comparison{Replica: p.replica, Peer: Member{Addr: backups[i].Addr}, Direction: reconcile.TakeNewer, Hurry: true}
	}
	if linked != nil && !slices.Contains(sources, self) {
		r := from(sources[0])
		r.Direction, r.Linked = reconcile.TakeLinked, linked
		if err := r.Perform(ctx, arc); err != nil {
			return false, err
		}
	}
	for i := range backups {
		if i == self {
			continue
		}
		r := from(i)
		if !slices.Contains(sources, i) {
			r.Linked = linked
		}
		if err := r.Perform(ctx, arc); err != nil {
			return false, err
		}
	}
	return owner, nil
}
