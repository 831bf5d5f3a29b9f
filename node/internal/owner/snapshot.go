package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Intact reports whether the local store has every committed record of the range, as far as this server can tell by
// itself. It does not if the server has promised a newer ballot, or has lost records to corruption.
func (rng *Range) Intact() bool {
	r := rng.Node.owner.replica
	damaged := r.Damaged(rng.Arc) && !mutant.DamagedSnapshot.On()
	return !rng.lacksQuorum && !slices.ContainsFunc(r.Promises.Within(rng.Arc), rng.rejectedBy) && !damaged
}

// rejectedBy reports whether a replica with the given promise rejects the writes of the range.
func (rng *Range) rejectedBy(p kv.Promise) bool {
	return p.Promised != rng.Ballot || p.Filled != rng.Ballot
}

// CommitAll copies the local records of the range to a majority of the replicas, and reports whether it has succeeded.
// It does for a whole range what read repair does for one key. Unlike a repair, it does not need every live replica.
func (rng *Range) CommitAll(ctx context.Context) bool {
	o, others := rng.Node.owner, rng.Group[1:]
	holders := 1
	o.Runtime.Gather(len(others), func(i int) error {
		if err := rng.checkInSync(ctx, others[i]); err != nil {
			return err
		}
		r := reconcile.Comparison{Replica: o.replica, Peer: others[i], By: rng.Ballot, Direction: reconcile.Level}
		if err := r.Perform(ctx, rng.Arc); err != nil {
			return err
		}
		return rng.checkInSync(ctx, others[i]) // digests carry no ballot
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			holders++
		}
		return 2*holders > len(rng.Group)
	})
	return 2*holders > len(rng.Group) && rng.Intact() // The comparisons may have met corruption.
}

// checkInSync returns an error unless a replica accepts the writes of the range, and is intact.
func (rng *Range) checkInSync(ctx context.Context, m kv.Member) error {
	granted, err := rng.Node.owner.replica.CallGrant(ctx, m, kv.Ballot{}, []ring.Arc{rng.Arc})
	if err == nil && slices.ContainsFunc(granted.Holdings, func(h kv.Holding) bool { return h.Damaged || rng.rejectedBy(h.Deed) }) {
		return kv.ErrNotFilled
	}
	return err
}

// OtherOwners returns the addresses of the other servers that own a key range of which this server is a replica.
func (o *Owner) OtherOwners() []string {
	var owners []kv.Member
	for _, group := range o.ownGroups() {
		owners = append(owners, group[0])
	}
	return addressesOf(owners, []string{o.Address})
}
