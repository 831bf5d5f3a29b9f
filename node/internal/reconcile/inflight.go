package reconcile

import (
	"context"
	"slices"

	"github.com/chordkv/chord/node/kv"
)

// A comparison looks at the two stores at different times, so a busy key differs even if the peer gets all of its
// writes. Those writes may be deltas of a few bytes, whereas a comparison copies the whole record.

// recheckBytes is the smallest record that is checked again. Copying a smaller one is cheap, and saves the wait.
const recheckBytes = 4 << 10

// skipDelivered drops the queued differences that ordinary replication has resolved meanwhile, unless all records are
// small. It reads the versions under the ballot, so that each of them is durable, as it would be after a copy.
func (r *Comparison) skipDelivered(ctx context.Context) error {
	if !slices.ContainsFunc(r.sends, r.isLarge) && !slices.ContainsFunc(r.fetches, r.isLarge) {
		return nil
	}
	// Without a wait, the read could overtake a write in flight. The wait is capped, because a stall inflates roundTrip.
	if err := r.Replica.Runtime.Sleep(ctx, min(r.roundTrip, r.Replica.Config.RingTimeout)); err != nil {
		return err
	}
	r.sends = r.undelivered(r.sends, func(wants []kv.Want) ([]kv.Found, error) {
		return r.Replica.CallFetch(ctx, r.Peer, r.By, wants)
	})
	r.fetches = r.undelivered(r.fetches, func(wants []kv.Want) ([]kv.Found, error) {
		return r.Replica.Fetch(ctx, r.Replica.Self(), r.By, wants)
	})
	return nil
}

func (r *Comparison) isLarge(d difference) bool {
	rec, ok, err := r.Replica.Store.GetAt(d.place, d.key)
	return err == nil && ok && rec.Size() >= recheckBytes
}

// undelivered returns the differences whose newer version the destination still lacks. It calls read to ask that server.
func (r *Comparison) undelivered(all []difference, read func([]kv.Want) ([]kv.Found, error)) (left []difference) {
	for part := range slices.Chunk(all, r.Replica.Config.BatchRecords) {
		wants := make([]kv.Want, len(part))
		for i, d := range part {
			wants[i] = kv.Want{Key: d.key, Have: d.newer(), Bare: true} // With Have, the replica reads only the version.
		}
		found, err := read(wants)
		if err != nil { // A damaged replica refuses reads but accepts the copy, which reports any other failure.
			return all
		}
		for i, d := range part {
			if i >= len(found) || d.newer().Newer(found[i].Version) {
				left = append(left, d)
			}
		}
	}
	return left
}

func (d difference) newer() kv.Version {
	if d.theirs.Newer(d.ours) {
		return d.theirs
	}
	return d.ours
}
