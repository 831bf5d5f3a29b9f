package owner

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// refill restores the key ranges in which the local store has lost records to corruption. Until a range is restored,
// this server's vote does not count there (see replica.ErrIncomplete), and the server cannot attest that a key does not
// exist.
func (o *Owner) refill(ctx context.Context) {
	for _, lost := range o.replica.Store.Lost() {
		var errs []error
		for _, promise := range o.replica.Promises.Within(lost) {
			err := o.refillPart(ctx, promise)
			if err != nil {
				o.promiseMissedBallots(ctx, promise)
			}
			errs = append(errs, err)
		}
		if errors.Join(errs...) == nil {
			_ = o.replica.Store.Refilled(lost) // If this fails, the next sweep restores the range again.
		}
	}
}

// refillPart restores the key range of one promise. A replica fetches the records from the owner, which has all of
// them. The owner fetches from all other replicas, because each of them may have missed some writes.
func (o *Owner) refillPart(ctx context.Context, promise kv.Promise) error {
	self := o.replica.Self()
	switch {
	case !kv.Has(promise.Group, self): // Nothing needs restoring: an owner copies all records before it makes this server a replica.
		return nil
	case promise.Filled != promise.Promised:
		return o.RefillAnew(ctx, promise)
	case len(promise.Group) < 2:
		return errlike.New(kv.ErrConsistency, "no other replica has the data of key range %v", promise.Arc)
	}
	from := promise.Group[1:]
	if !promise.Group[0].Is(self) {
		from = promise.Group[:1]
	}
	unfilled := 0 // replicas that have only the records of an older ballot
	for _, m := range from {
		err := o.refillFrom(ctx, m, promise.Arc, promise.Filled, reconcile.Level)
		if errors.Is(err, kv.ErrNotFilled) {
			unfilled++
		}
		if err != nil && (!errors.Is(err, kv.ErrNotFilled) || unfilled == len(from)) {
			return err
		}
	}
	return nil
}

// promiseMissedBallots promises the ballots of the elections that this server has missed in a key range, so that the
// next sweep uses RefillAnew. The owner cannot ask for that promise, because its repair begins with a Grant that fails
// until the range is restored. If anything fails here, the next sweep tries again.
func (o *Owner) promiseMissedBallots(ctx context.Context, promise kv.Promise) {
	if promise.Filled != promise.Promised {
		return
	}
	current, err := o.promisesOfOwner(ctx, promise.Arc)
	if err != nil {
		return
	}
	for _, h := range current.Holdings {
		if h.Deed.Filled.Newer(promise.Promised) {
			// Grant stores the promise, and then fails with replica.ErrIncomplete.
			_, _ = o.replica.Grant(ctx, kv.Member{}, h.Deed.Filled, []ring.Arc{h.Deed.Arc})
		}
	}
}

// promisesOfOwner returns the promises for a key range from the server that the ring assigns the range's end to.
func (o *Owner) promisesOfOwner(ctx context.Context, arc ring.Arc) (kv.Granted, error) {
	owner, err := o.ring.Locate(ctx, arc.Through, ring.Ref{})
	if err != nil {
		return kv.Granted{}, err
	}
	return o.replica.CallGrant(ctx, kv.Member{Addr: owner.Self.Addr}, kv.Ballot{}, []ring.Arc{arc})
}

// RefillAnew restores a key range for which this server has promised a newer ballot than the one that its records
// belong to. The replica set in the local promise may be obsolete, so RefillAnew looks up the current owner in the
// ring, and replaces the local records with the owner's.
func (o *Owner) RefillAnew(ctx context.Context, promise kv.Promise) error {
	resp, err := o.promisesOfOwner(ctx, promise.Arc)
	if err != nil {
		return err
	}
	if err := o.align(ctx, resp.Member, []kv.Promise{promise}, resp.Holdings); err != nil {
		return err
	}
	for _, h := range resp.Holdings {
		by := h.Deed
		isOwner := by.Filled == by.Promised && len(by.Group) > 0 && by.Group[0].Is(resp.Member)
		if !isOwner || promise.Filled.Newer(by.Filled) {
			return errlike.New(kv.ErrConsistency, "key range %v currently has no owner", by.Arc)
		}
		if err := o.refillFrom(ctx, resp.Member, h.Deed.Arc, promise.Promised, reconcile.TakeAll); err != nil {
			return err
		}
	}
	return nil
}

// refillFrom synchronizes a key range with one server, and reports the result through Events.Reconciled.
func (o *Owner) refillFrom(ctx context.Context, m kv.Member, arc ring.Arc, by kv.Ballot, how reconcile.Direction) error {
	r := reconcile.Comparison{Replica: o.replica, Peer: m, By: by, Direction: how}
	err := r.Perform(ctx, arc)
	if err == nil {
		// The hashes may have come from an empty server that has taken the address of m.
		_, err = o.replica.CallProbe(ctx, m)
	}
	if o.Events.Reconciled != nil && (err != nil || r.Received > 0) {
		o.Events.Reconciled(ring.Ref{Addr: o.Address}, r.Ref(), r.Sent, r.Received, err)
	}
	return err
}
