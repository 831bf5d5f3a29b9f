package owner

import (
	"context"

	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
)

// In a peer-to-peer ring, a key range keeps its quorum only if each dead replica is replaced before further replicas
// fail. Even a repair that copies nothing takes several round trips per replica, and starts over if the ring changes in
// the meantime. On a wide-area network, repairs that take turns can therefore fall behind the churn for a minute. With
// Config.PeerToPeer, all virtual nodes repair at once, and each compares all its replicas at once. Bulk copies still
// take turns (Env.InTurn).

// repairLimit returns how many virtual nodes may repair at the same time.
func (o *Owner) repairLimit() int {
	if o.Config.PeerToPeer {
		return len(o.Nodes)
	}
	return o.Config.RepairArcs
}

// syncReplicas calls syncReplica for the other replicas of all given ranges, and passes each result to done on the
// caller's task.
func (n *Node) syncReplicas(ctx context.Context, owned []*Range, progress *reconcile.Progress, done func(*Range, kv.Member, error)) {
	var ranges []*Range
	var members []kv.Member
	for _, rng := range owned {
		for _, m := range n.located(rng.Group[1:]) {
			ranges, members = append(ranges, rng), append(members, m)
		}
	}
	if !n.owner.Config.PeerToPeer || len(members) <= 1 {
		for i, m := range members {
			done(ranges[i], m, n.syncReplica(ctx, ranges[i], m, progress, nil))
		}
		return
	}
	n.owner.Runtime.Gather(len(members), func(i int) error {
		own := &reconcile.Progress{Began: progress.Began} // A Progress follows one comparison at a time.
		err := n.syncReplica(ctx, ranges[i], members[i], own, nil)
		progress.Moved.Add(own.Moved.Load())
		progress.Bytes.Add(own.Bytes.Load())
		return err
	}, nil, func(i int, err error) (enough bool) {
		done(ranges[i], members[i], err)
		return false
	})
}
