package owner

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// The tombstones of a cache (env.Disposer) can be purged before the grace period has passed. The grace period protects
// against two kinds of late message, so each needs another defense:
//
//   - A client's retry of an earlier write. The cache rejects it.
//   - An owner's delayed RPC that carries an older value. The owner purges only the tombstones that predate its ballot,
//     and only after every replica has stored them under that ballot. The replicas then reject the RPCs of earlier
//     ballots. To purge newer tombstones, the owner first has itself re-elected.

// PurgeEarly purges the disposable tombstones in this server's key ranges, and returns their number.
func (o *Owner) PurgeEarly(ctx context.Context) int {
	cache := o.Disposer()
	if cache == nil || !o.Ready() || o.replica.Clock.Known(o.Runtime.Now()) != nil {
		return 0
	}
	purged, blocked := o.purgeDisposable(ctx, cache)
	if len(blocked) == 0 {
		return purged
	}
	for _, n := range blocked {
		_ = n.renew(ctx, n.Snap.Load().Arc, nil) // the next call tries again
	}
	more, _ := o.purgeDisposable(ctx, cache)
	return purged + more
}

// purgeDisposable purges the disposable tombstones that predate the ballots of their ranges. It also returns the
// virtual nodes that need an election to purge more. A node whose purge has failed is not among them, because an
// election does not help while a replica is down.
func (o *Owner) purgeDisposable(ctx context.Context, cache env.Disposer) (purged int, blocked []*Node) {
	ranges := o.Ranges.All()
	var failed []*Node
	pageSize := o.Config.BatchRecords * min(len(ranges), maxPageBatches)
	before := o.replica.Clock.Last.Load() + 1
	// Bound: each iteration advances by one page of the tombstones that existed at the start.
	for after := (kv.Entry{}); o.Ready() && ctx.Err() == nil; {
		page, err := o.replica.Store.Tombstones(before, after, pageSize)
		if err != nil || len(page) == 0 {
			break
		}
		after = page[len(page)-1]
		page = slices.DeleteFunc(page, func(t kv.Entry) bool { return !cache.Disposable(t.Key) })
		for _, rng := range ranges {
			due := func(t kv.Entry) bool { return t.Version.Time < rng.elected || len(rng.Group) == 1 }
			has := func(isDue bool) bool {
				return slices.ContainsFunc(page, func(t kv.Entry) bool { return due(t) == isDue && rng.Arc.Contains(t.Place) })
			}
			if !slices.Contains(blocked, rng.Node) && has(false) {
				blocked = append(blocked, rng.Node)
			}
			if slices.Contains(failed, rng.Node) || !has(true) {
				continue
			}
			cache.Disposing()
			n := rng.collect(ctx, page, due)
			if n == 0 {
				failed = append(failed, rng.Node)
			}
			purged += n
		}
	}
	return purged, slices.DeleteFunc(blocked, func(n *Node) bool { return slices.Contains(failed, n) })
}
