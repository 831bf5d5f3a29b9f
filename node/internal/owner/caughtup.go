package owner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// CaughtUp returns the key ranges that the ring assigns to this server. It returns an error unless the server owns all
// of them, as confirmed by a majority of their replicas, and is not waiting for a refill.
func (o *Owner) CaughtUp(ctx context.Context) (owned []kv.OwnedRange, err error) {
	if !o.Ready() {
		return nil, kv.ErrNotReady
	}
	if o.replica.Damaged(ring.FullArc()) && !mutant.DamagedBackup.On() {
		return nil, errDamaged
	}
	if err := o.checkRefilled(ctx); err != nil {
		return nil, err
	}
	for _, n := range o.Nodes {
		snap := n.Snap.Load()
		closed := n.ClosedArcs()
		switch {
		case !snap.Serving || n.Yields():
			return nil, errlike.New(kv.ErrNotReady, "other servers are serving this server's keys")
		case len(closed) > 0:
			return nil, fmt.Errorf("%w: key range %v has no quorum", kv.ErrConsistency, closed[0].Arc)
		case len(o.Ranges.Unowned(n, snap.Arc)) > 0:
			return nil, ErrElecting
		}
		for _, rng := range o.Ranges.of(n, snap.Arc) {
			confirmed := rng.Current(ctx)
			if !confirmed {
				return nil, fmt.Errorf("%w: this server could not verify with a majority of the replicas that it still owns key range %v", kv.ErrConsistency, rng.Arc)
			}
			owned = append(owned, kv.OwnedRange{By: rng.Ballot, Arc: rng.Arc})
		}
	}
	return owned, nil
}

var errSuperseded = errors.New("the replica has already voted in a newer election")

// Current asks the replicas whether a majority has promised no newer ballot than the range's. The local state cannot
// answer that, because a server that was paused does not know yet that it has been deposed.
func (rng *Range) Current(ctx context.Context) bool {
	o := rng.Node.owner
	others := rng.Group[1:]
	votes := 1 // this server's own
	if len(others) > 0 {
		o.Runtime.Gather(len(others), func(i int) error {
			resp, err := o.replica.CallGrant(ctx, others[i], kv.Ballot{}, []ring.Arc{rng.Arc})
			promisedNewer := func(h kv.Holding) bool { return h.Deed.Promised.Newer(rng.Ballot) }
			if err == nil && slices.ContainsFunc(resp.Holdings, promisedNewer) {
				return errSuperseded
			}
			if o.isOutdated(others[i], resp.Holdings) {
				return errOutdated
			}
			return err
		}, nil, func(_ int, err error) (enough bool) {
			if err == nil {
				votes++
			}
			return 2*votes > len(rng.Group)
		})
	}
	return 2*votes > len(rng.Group)
}

// checkRefilled returns an error if another server reports a purge that this server has missed, in a key range in which
// this server still has records. Those may include deleted keys, which a restore from a backup of this server would bring
// back (mutant BackupUnrefilled).
func (o *Owner) checkRefilled(ctx context.Context) error {
	addrs := addressesOf(slices.Concat(o.ownGroups()...), []string{o.Address})
	responses := make([]kv.Granted, len(addrs))
	var theirs []kv.Holding
	o.Runtime.Gather(len(addrs), func(i int) (err error) {
		responses[i], err = o.replica.CallGrant(ctx, kv.Member{Addr: addrs[i]}, kv.Ballot{}, []ring.Arc{ring.FullArc()})
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err == nil {
			theirs = append(theirs, responses[i].Holdings...)
		}
		return false
	})
	for _, h := range theirs {
		for _, own := range o.replica.Promises.Within(h.Deed.Arc) {
			if own.Filled.IsZero() || !h.Deed.Synced.Newer(own.Filled) || mutant.BackupUnrefilled.On() {
				continue
			}
			first, err := o.replica.Store.List(own.Arc, kv.Cursor{}, 1)
			if err != nil {
				return err
			}
			if len(first) > 0 {
				return errlike.New(kv.ErrNotFilled, "key range %v has not been refilled yet, and may contain deleted keys", own.Arc)
			}
		}
	}
	return nil
}
