package owner

import (
	"context"
	"errors"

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

// syncReplicas calls syncLocated for the other replicas of all given ranges, and passes each result to done on the
// caller's task.
func (n *Node) syncReplicas(ctx context.Context, owned []*Range, progress *reconcile.Progress, done func(*Range, kv.Member, error)) {
	var ranges []*Range
	var members []kv.Member
	for _, rng := range owned {
		for _, m := range rng.Group[1:] {
			ranges, members = append(ranges, rng), append(members, m)
		}
	}
	if !n.owner.Config.PeerToPeer || len(members) <= 1 {
		for i, m := range members {
			m, err := n.syncLocated(ctx, ranges[i], m, progress)
			done(ranges[i], m, err)
		}
		return
	}
	n.owner.Runtime.Gather(len(members), func(i int) error {
		own := &reconcile.Progress{Began: progress.Began} // A Progress follows one comparison at a time.
		m, err := n.syncLocated(ctx, ranges[i], members[i], own)
		members[i] = m
		progress.Moved.Add(own.Moved.Load())
		progress.Bytes.Add(own.Bytes.Load())
		return err
	}, nil, func(i int, err error) (enough bool) {
		done(ranges[i], members[i], err)
		return false
	})
}

// syncLocated is like syncReplica, but also tries the address at which the replica has last responded. It returns the
// replica with the last address that it has tried.
func (n *Node) syncLocated(ctx context.Context, rng *Range, m kv.Member, progress *reconcile.Progress) (kv.Member, error) {
	err := n.syncReplica(ctx, rng, m, progress, nil)
	gone := kv.Dead(err) || errors.Is(err, kv.ErrAnother)
	if moved := n.located([]kv.Member{m})[0]; gone && moved != m {
		return moved, n.syncReplica(ctx, rng, moved, progress, nil)
	}
	return m, err
}
