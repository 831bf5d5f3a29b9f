package owner

import (
	"context"
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// syncReplica brings one replica of a range in sync with this server. If the replica already has the records of the
// range's ballot, each side gets the other's newer records. Otherwise the replica's records are replaced, because
// records of different ballots must not be merged (see Election.merge). The replica also gets the election's result if
// it has missed that.
//
// The last step is always a comparison during which the replica accepts writes. Without it, the replica would lack the
// writes that it has rejected during the copy, and that the feed has not delivered (mutant FillUncompared).
func (n *Node) syncReplica(ctx context.Context, rng *Range, m kv.Member, progress *reconcile.Progress, report func(kv.Repaired)) error {
	o := n.owner
	granted, err := o.replica.CallGrant(ctx, m, kv.Ballot{}, []ring.Arc{rng.Arc})
	if err != nil {
		if report != nil {
			report(kv.Repaired{Node: n.Self, Peer: kv.RefOf(m), Arc: rng.Arc, Err: err})
		}
		return err
	}
	filled := true // The replica has the records of the range's ballot.
	told := true   // The replica knows as much about the election's result as this server does.
	over := o.replica.Promises.At(rng.Arc.Through).Over()
	for _, h := range granted.Holdings {
		// A replica with another result has another lineage, which fillLearner must align.
		filled = filled && h.Deed.Promised == rng.Ballot && h.Deed.Filled == rng.Ballot && h.Deed.Settled == rng.Ballot
		told = told && h.Deed.Settled == rng.Ballot && (h.Deed.Over() || !over)
	}
	if o.isOutdated(m, granted.Holdings) {
		o.reportOutdated(m, rng.Arc, granted.Holdings...)
		if err := rng.checkRefill(ctx); err != nil {
			return fmt.Errorf("%s: %w", m.Addr, err)
		}
	}
	if !filled {
		reads := o.replica.GuardReads()
		f, err := n.fillLearner(ctx, rng, m, progress, report)
		if err != nil {
			return err
		}
		defer o.feeds.close(f)
		if !reads.Intact(rng.Arc) && !mutant.DamagedCertifies.On() {
			return replica.ErrDamaged
		}
	}
	if !filled || !told {
		promises, err := rng.promises()
		if err != nil {
			return err
		}
		for i, own := range promises {
			promises[i] = rng.result(own)
			promises[i].Filled, promises[i].Synced, promises[i].SyncedMembers = rng.Ballot, own.Synced, own.SyncedMembers
		}
		if err := o.replica.CallSettle(ctx, m, promises); err != nil {
			return err
		}
		if !filled && mutant.FillUncompared.On() {
			return nil
		}
	}
	missed := o.missed.count(rng, m)
	r := reconcile.Comparison{Replica: o.replica, Peer: m, By: rng.Ballot, Direction: reconcile.Level, Progress: progress}
	if err := n.compare(ctx, rng, &r, report); err != nil {
		return err
	}
	o.missed.subtract(rng, m, missed)
	if filled && contract.IsDamaged(granted) { // The replica refills itself. Until then, no former replica may drop its records.
		return fmt.Errorf("%s: %w", m.Addr, env.FromPeer(m.Addr, replica.ErrDamaged))
	}
	if o.replica.Damaged(rng.Arc) {
		return replica.ErrDamaged
	}
	if rng.behind(m) {
		return fmt.Errorf("%s: %w", m.Addr, errBehind)
	}
	return nil
}

// fillPasses limits the comparisons of one fill. Two are enough unless the feed loses records.
const fillPasses = 4

// fillLearner asks server m to promise the range's ballot, and then replaces its records in the range with the local
// ones. The server is either about to become a replica, or has missed the election that made it one. It gets the new
// writes through the returned feed, which the caller must close.
func (n *Node) fillLearner(ctx context.Context, rng *Range, m kv.Member, progress *reconcile.Progress, report func(kv.Repaired)) (*feed, error) {
	o := n.owner
	own, err := rng.promises()
	if err != nil {
		return nil, err
	}
	granted, err := o.replica.CallGrant(ctx, m, rng.Ballot, []ring.Arc{rng.Arc})
	if err != nil {
		var by *kv.SupersededError
		if errors.As(err, &by) && o.Ranges.At(rng.Arc.Through) != nil {
			o.replica.Promises.Observe(by.Epoch)
			// The server has promised a newer ballot, to a candidate that failed or to itself (see sweepPart). It will
			// accept this owner again only under an even newer ballot.
			_ = n.renew(ctx, rng.Arc, nil)
		}
		return nil, err
	}
	if err := o.align(ctx, m, own, granted.Holdings); err != nil {
		return nil, err
	}
	// The feed opens first. Each write is then either forwarded, or in the local store before the copy begins.
	f := o.feeds.open(rng, m)
	isReplica := kv.Has(rng.Group, m)
	for pass := range fillPasses {
		f.lost.Store(0)
		r := reconcile.Comparison{
			Replica: o.replica, Peer: m, By: rng.Ballot, Direction: reconcile.GiveAll, Progress: progress,
			Urgent:    func() bool { return isReplica && !rng.hasQuorum(m, false) },
			AroundGap: func(copyGap func() error) error { return o.holdFeed(ctx, f, copyGap) },
		}
		if err := n.compare(ctx, rng, &r, report); err != nil {
			o.feeds.close(f)
			return nil, err
		}
		// A replica is compared again by syncReplica. Any other learner is next compared by an election, so a long copy
		// needs a second pass, for the changes that the feed has not carried.
		upToDate := o.few(int(f.lost.Load())) && (pass > 0 || o.few(r.Sent))
		if isReplica || upToDate {
			break
		}
	}
	f.lost.Store(0)
	return f, nil
}

// compare runs a comparison for a range, and passes the result to Events.Reconciled and to the optional callback
// report.
func (n *Node) compare(ctx context.Context, rng *Range, r *reconcile.Comparison, report func(kv.Repaired)) error {
	err := n.push(ctx, rng, r)
	if n.owner.Events.Reconciled != nil && (err != nil || r.Sent+r.Received > 0) {
		n.owner.Events.Reconciled(n.Self, r.Ref(), r.Sent, r.Received, err)
	}
	if report != nil {
		report(kv.Repaired{Node: n.Self, Peer: r.Ref(), Arc: rng.Arc, Sent: r.Sent, Received: r.Received, Err: err})
	}
	return err
}

// replaced reports whether a new replica has taken the address of replica m, so that waiting for m is pointless. The
// server ID does not matter, because it is lost together with the data directory. If m does return at another address,
// the mistake has only cost a copy.
func (rng *Range) replaced(ctx context.Context, m kv.Member) bool {
	resp, err := rng.Node.owner.replica.CallProbe(ctx, kv.Member{Addr: m.Addr})
	return err == nil && !kv.Has(rng.Group, resp.Member)
}

// isLeaving reports whether replica m is leaving the ring, and is waiting for other servers to take over its data.
func (o *Owner) isLeaving(ctx context.Context, m kv.Member) bool {
	resp, err := o.replica.CallProbe(ctx, m)
	return err == nil && resp.Leaving
}
