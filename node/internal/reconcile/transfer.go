package reconcile

import (
	"bytes"
	"context"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// transfer sends the queued records and fetches the queued keys. A queue with fewer entries than the argument enough is
// left for a later call.
func (r *Comparison) transfer(ctx context.Context, enough int) error {
	if len(r.sends) >= enough {
		if err := r.send(ctx, r.sends); err != nil {
			return err
		}
		r.sends = r.sends[:0]
	}
	if len(r.fetches) >= enough {
		if err := r.fetch(ctx, r.fetches); err != nil {
			return err
		}
		r.fetches = r.fetches[:0]
	}
	return nil
}

// compareLists walks through both servers' sorted lists of a key range, page by page, and copies the records that
// differ.
func (r *Comparison) compareLists(ctx context.Context, arc ring.Arc) error {
	ours := pager{limit: r.Replica.Config.BatchRecords, page: func(from kv.Cursor, limit int) ([]kv.Entry, error) {
		return r.Replica.Store.List(arc, from, limit)
	}}
	theirs := pager{limit: r.Replica.Config.BatchRecords, page: func(from kv.Cursor, limit int) ([]kv.Entry, error) {
		return r.Replica.CallList(ctx, r.Ref(), arc, from, limit)
	}}
	// Bound: each iteration removes an entry from at least one list, and both lists are finite.
	for {
		if ok := ours.fill(); !ok {
			return ours.err
		}
		if ok := theirs.fill(); !ok {
			return theirs.err
		}
		if ours.done() && theirs.done() {
			break
		}
		switch order := inRingOrder(arc, &ours, &theirs); {
		case order < 0:
			us := ours.pop()
			r.addDifference(difference{us.Place, us.Key, us.Version, kv.Version{}})
		case order > 0:
			them := theirs.pop()
			r.addDifference(difference{them.Place, them.Key, kv.Version{}, them.Version})
		default:
			us, them := ours.pop(), theirs.pop()
			r.addDifference(difference{us.Place, us.Key, us.Version, them.Version})
		}
		if err := r.transfer(ctx, r.Replica.Config.BatchRecords); err != nil {
			return err
		}
	}
	return r.transfer(ctx, 1)
}

// send copies the current local records of the given keys to the peer, in batches. With GiveAll, it also deletes the
// peer's records of keys that do not exist here.
func (r *Comparison) send(ctx context.Context, all []difference) error {
	portion := r.portion()
	batch := make([]kv.Record, 0, len(all))
	replaces := make([]kv.Version, 0, len(all))
	size := 0
	for i, d := range all {
		rec, ok, err := r.Replica.Store.GetAt(d.place, d.key)
		if err != nil {
			return err
		}
		if r.mayOverwriteIntact(d.place) {
			return replica.ErrDamaged
		}
		if mutant.ExpiryLost.On() {
			rec.Expires = 0
		}
		if !ok {
			rec = kv.Record{Place: d.place, Key: d.key}
		}
		if ok || r.Direction == GiveAll {
			batch = append(batch, rec)
			replaces = append(replaces, d.theirs)
			size += rec.Size()
		}
		full := size >= portion.Of(r.Replica.Config.BatchBytes) || len(batch) >= r.Replica.Config.BatchRecords
		if len(batch) > 0 && (full || i == len(all)-1) {
			began := r.Replica.BeginBatch()
			err := r.apply(ctx, batch, replaces)
			took := r.Replica.EndBatch(began)
			if err != nil {
				return err
			}
			if err := r.moved(ctx, took, len(batch), 0, size); err != nil {
				return err
			}
			batch, replaces, size = batch[:0:0], replaces[:0:0], 0
		}
	}
	return nil
}

// mayOverwriteIntact reports whether sending a local record could replace the last intact copy of a newer one.
func (r *Comparison) mayOverwriteIntact(at ring.ID) bool {
	return r.Direction == GiveAll && r.Replica.DamagedAt(at) && !mutant.DamagedOverwrites.On()
}

// apply sends one batch to the peer, and verifies the versions that the peer reports afterward.
//
// The peer's list can omit records that are stored next to corrupt data. A record then fails to replace the unlisted
// older version, so apply sends it again, this time naming that version.
func (r *Comparison) apply(ctx context.Context, batch []kv.Record, replaces []kv.Version) error {
	if r.Direction != GiveAll {
		replaces = nil
	}
	versions, err := r.Replica.CallApply(ctx, r.Peer, r.By, batch, replaces)
	if err != nil {
		return err
	}
	if len(versions) != len(batch) {
		return errlike.New(kv.ErrInvalid, "the replica returned %d versions for %d records", len(versions), len(batch))
	}
	var unlisted []kv.Record
	var stored []kv.Version
	for i, v := range versions {
		sentIsNewer := batch[i].Version.Newer(v)
		if replaces != nil && replaces[i].IsZero() && !v.IsZero() && sentIsNewer {
			unlisted = append(unlisted, batch[i])
			stored = append(stored, v)
			continue
		}
		// A tombstone that the peer lacks may have been purged since it was listed. There is then nothing to remove.
		notRemoved := batch[i].Version.IsZero() && v == replaces[i] && !v.IsZero()
		if sentIsNewer || notRemoved {
			return errlike.New(kv.ErrInvalid, "the replica was sent version %v of the record at %v, but then reported version %v", batch[i].Version, batch[i].Place, v)
		}
	}
	if len(unlisted) == 0 {
		return nil
	}
	return r.apply(ctx, unlisted, stored)
}

// fetch copies the peer's records of the given keys into the local store, in batches. With TakeAll or TakeLinked, it
// also deletes the local records of keys that the peer lacks. A response may cover only a prefix of the requested keys.
func (r *Comparison) fetch(ctx context.Context, all []difference) error {
	for len(all) > 0 {
		began := r.Replica.BeginBatch()
		found, batch, err := r.fetchBatch(ctx, all[:min(r.batch(), len(all))])
		took := r.Replica.EndBatch(began)
		if err != nil {
			return err
		}
		size := sizeOf(batch)
		r.averageSize = size / max(1, len(batch))
		if err := r.moved(ctx, took, 0, len(batch), size); err != nil {
			return err
		}
		// A server without ranges has no clients whose latency it could watch, so it leaves half of the time to the peer's.
		if found[0].Busy && !r.hurries() && !r.Replica.Overseer.OwnsAny() {
			if err := r.Replica.Runtime.Sleep(ctx, took); err != nil {
				return err
			}
		}
		all = all[len(found):]
	}
	return nil
}

// fetchBatch makes one RPC of fetch. It returns the response, and the records that it has passed to the store.
func (r *Comparison) fetchBatch(ctx context.Context, part []difference) (found []kv.Found, batch []kv.Record, err error) {
	wants := make([]kv.Want, len(part))
	for i, d := range part {
		wants[i] = kv.Want{Key: d.key}
	}
	found, err = r.Replica.CallFetch(ctx, r.Peer, r.peerBallot(), wants)
	if err != nil {
		return nil, nil, err
	}
	if len(found) == 0 || len(found) > len(wants) {
		return nil, nil, errlike.New(kv.ErrInvalid, "the replica returned %d records for %d keys", len(found), len(wants))
	}
	batch = make([]kv.Record, 0, len(found))
	replaces := make([]kv.Version, 0, len(found))
	for i, f := range found {
		d := part[i]
		if f.Record.Version.IsZero() { // The peer lacks the key, or has dropped it since the comparison.
			if r.Direction == TakeAll || r.Direction == TakeLinked {
				batch = append(batch, kv.Record{Place: d.place, Key: d.key})
				replaces = append(replaces, d.ours)
			}
			continue
		}
		if !bytes.Equal(f.Record.Key, d.key) {
			return nil, nil, errlike.New(kv.ErrInvalid, "the replica returned a different record than requested")
		}
		r.Replica.Clock.Follow(f.Record.Version.Time)
		batch = append(batch, f.Record)
		replaces = append(replaces, d.ours)
	}
	switch {
	case r.Linked != nil:
		err = r.storeRestored(batch, replaces)
	case r.Direction == Level:
		_, err = r.Replica.ApplyBy(r.By, batch)
		r.Replica.Remember(batch)
	default:
		_, err = r.Replica.Fill(r.By, batch, replaces)
	}
	return found, batch, err
}

// peerBallot returns the ballot under which the peer must be in sync for its records to be used, or zero for any. The
// caller of a two-way comparison has checked the ballot, but the peer may have restarted from an old disk since then.
func (r *Comparison) peerBallot() kv.Ballot {
	if r.Direction == Level {
		return r.By
	}
	return kv.Ballot{}
}

// batch returns how many records to fetch in one RPC. The delay for clients depends on the number of bytes, so a batch
// holds more records if they are small.
func (r *Comparison) batch() int {
	p, most := r.portion(), r.Replica.Config.BatchRecords
	if r.averageSize == 0 {
		return p.Of(most)
	}
	return max(p.Of(most), min(most, p.Of(r.Replica.Config.BatchBytes)/r.averageSize))
}

// hurries reports whether clients are waiting for the comparison, so that pausing would only delay them.
func (r *Comparison) hurries() bool { return r.Hurry || (r.Urgent != nil && r.Urgent()) }

// portion returns which share of a full batch to copy at a time. Smaller batches disturb clients less.
func (r *Comparison) portion() env.Portion {
	if r.hurries() {
		return 1
	}
	return r.Replica.Portion(r.roundTrip)
}

// moved reports a batch that took the given time to copy. Unless the comparison is urgent, it then pauses if the rate
// limit or the clients' latency requires that.
func (r *Comparison) moved(ctx context.Context, took time.Duration, sent, received, bytes int) error {
	r.Sent += sent
	r.Received += received
	r.Progress.add(sent+received, bytes)
	if r.Replica.Events.Moved != nil {
		r.Replica.Events.Moved(r.Ref(), sent, received, bytes)
	}
	if r.hurries() {
		return nil
	}
	r.roundTrip = min(r.roundTrip, took)
	return r.Replica.Rest(ctx, took, bytes)
}
