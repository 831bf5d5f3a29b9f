package owner

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// CaughtUp returns the key ranges that the ring assigns to this server. It returns an error unless the server owns all
// of them, as confirmed by a majority of their replicas.
func (o *Owner) CaughtUp(ctx context.Context) (owned []kv.OwnedRange, err error) {
	if !o.Ready() {
		return nil, kv.ErrNotReady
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
			confirmed := rng.current(ctx)
			if !confirmed {
				return nil, fmt.Errorf("%w: this server could not verify with a majority of the replicas that it still owns key range %v", kv.ErrConsistency, rng.Arc)
			}
			owned = append(owned, kv.OwnedRange{By: rng.Ballot, Arc: rng.Arc})
		}
	}
	return owned, nil
}

var errSuperseded = errors.New("the replica has already voted in a newer election")

// current asks the replicas whether a majority has promised no newer ballot than the range's. The local state cannot
// answer that, because a server that was paused does not know yet that it has been deposed.
func (rng *Range) current(ctx context.Context) bool {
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
