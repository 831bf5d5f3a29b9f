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
		s := n.Snap.Load()
		closed := n.ClosedArcs()
		switch {
		case !s.Serving || n.Yields():
			return nil, errlike.New(kv.ErrNotReady, "other servers are serving this server's keys")
		case len(closed) > 0:
			return nil, fmt.Errorf("%w: key range %v has no quorum", kv.ErrConsistency, closed[0].Arc)
		case len(o.Ranges.Unowned(n, s.Arc)) > 0:
			return nil, ErrElecting
		}
		for _, e := range o.Ranges.of(n, s.Arc) {
			confirmed := e.current(ctx)
			if !confirmed {
				return nil, fmt.Errorf("%w: this server could not verify with a majority of the replicas that it still owns key range %v", kv.ErrConsistency, e.Arc)
			}
			owned = append(owned, kv.OwnedRange{By: e.Ballot, Arc: e.Arc})
		}
	}
	return owned, nil
}

var errSuperseded = errors.New("the replica has already voted in a newer election")

// current asks the replicas whether a majority has promised no newer ballot than the range's. The local state cannot
// answer that, because a server that was paused does not know yet that it has been deposed.
func (e *Range) current(ctx context.Context) bool {
	o := e.Node.owner
	others := e.Group[1:]
	votes := 1 // this server's own
	if len(others) > 0 {
		o.Runtime.Gather(len(others), func(i int) error {
			g, err := o.replica.CallGrant(ctx, others[i], kv.Ballot{}, []ring.Arc{e.Arc})
			if err == nil && slices.ContainsFunc(g.Holdings, func(h kv.Holding) bool { return h.Deed.Promised.Newer(e.Ballot) }) {
				return errSuperseded
			}
			if o.isOutdated(others[i], g.Holdings) {
				return errOutdated
			}
			return err
		}, nil, func(_ int, err error) (enough bool) {
			if err == nil {
				votes++
			}
			return 2*votes > len(e.Group)
		})
	}
	return 2*votes > len(e.Group)
}
