package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// The tombstones of a cache (contract.Cache) can be purged before the grace period has passed. That period protects
// against two kinds of late message, so each needs another defense:
//
//   - A client's retry of an earlier write. The owner rejects it if a purged tombstone may have held its evidence; see
//     serve/retry_purged.go. The oldest tombstones are purged first, so that few retries are affected.
//   - An owner's delayed RPC that carries an older value. The owner purges only the tombstones that predate its ballot,
//     and only after every replica has stored them under that ballot. The replicas then reject the RPCs of earlier
//     ballots (mutant PurgeUnfenced). To purge newer tombstones, the owner first has itself re-elected.

// earlyShare is the reciprocal of the share of the store's tombstones that one early purge examines.
const earlyShare = 4

// PurgeEarly purges the oldest disposable tombstones in this server's key ranges, and returns their number.
func (o *Owner) PurgeEarly(ctx context.Context) int {
	if o.Disposer() == nil || !o.Ready() || o.replica.Clock.Known(o.Runtime.Now()) != nil {
		return 0
	}
	purged, blocked := o.purgeDisposable(ctx)
	for _, n := range blocked {
		_ = n.renewInSync(ctx) // the next call tries again
	}
	if purged == 0 && len(blocked) > 0 {
		purged, _ = o.purgeDisposable(ctx)
	}
	return purged
}

// purgeDisposable purges the oldest disposable tombstones that predate the ballots of their ranges. It also returns the
// virtual nodes that need an election to purge more. A node whose purge has failed is not among them, because an
// election does not help while a replica is down.
func (o *Owner) purgeDisposable(ctx context.Context) (purged int, blocked []*Node) {
	var failed []*Node
	ranges := o.Ranges.All()
	left := int(o.replica.Store.Stats().Tombstones)/earlyShare + 1
	pageSize := min(o.Config.BatchRecords*min(len(ranges), maxPageBatches), left)
	before := o.replica.Clock.Last.Load() + 1
	// Bound: each iteration advances by one page of the tombstones that existed at the start.
	for after := (kv.Entry{}); o.Ready() && ctx.Err() == nil && (left > 0 || purged+len(blocked) == 0); {
		page, err := o.replica.Store.Tombstones(before, after, pageSize)
		if err != nil || len(page) == 0 {
			break
		}
		after, left = page[len(page)-1], left-len(page)
		due := make(map[*Range][]kv.Entry, len(ranges))
		for _, t := range page {
			rng := o.Ranges.At(t.Place)
			if rng == nil || !o.replica.Disposable(t.Place, t.Key) {
				continue
			}
			if rng.fences(t) {
				due[rng] = append(due[rng], t)
			} else if !slices.Contains(blocked, rng.Node) {
				blocked = append(blocked, rng.Node)
			}
		}
		for _, rng := range ranges {
			if len(due[rng]) == 0 || slices.Contains(failed, rng.Node) {
				continue
			}
			n := rng.collect(ctx, due[rng], rng.fences, true)
			if n == 0 {
				failed = append(failed, rng.Node)
			}
			purged += n
		}
	}
	return purged, slices.DeleteFunc(blocked, func(n *Node) bool { return slices.Contains(failed, n) })
}

// fences reports whether the replicas reject every delayed RPC with an older value than a tombstone.
func (rng *Range) fences(t kv.Entry) bool {
	return t.Version.Time < rng.elected || len(rng.Group) == 1 || mutant.PurgeUnfenced.On()
}
