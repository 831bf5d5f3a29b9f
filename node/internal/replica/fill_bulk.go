package replica

import (
	"context"
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// isBulk reports whether the arguments of Fill are a large batch of records that the sender believes to be missing.
func (r *Replica) isBulk(records []kv.Record, replaces []kv.Version) bool {
	if len(replaces) != len(records) {
		return false
	}
	size := 0
	for i := range records {
		if records[i].Version.IsZero() || !replaces[i].IsZero() {
			return false
		}
		size += records[i].Size()
	}
	return size > r.Config.BatchBytes || len(records) > r.Config.BatchRecords
}

// fillBulk is Fill for such a batch, in which the newer version of each key wins. One call of the store does that and
// returns the versions, whereas Fill would read each key again. Fill handles a wrong ballot and a store that is
// nearly full.
func (r *Replica) fillBulk(by kv.Ballot, records []kv.Record, replaces []kv.Version) ([]kv.Version, error) {
	defer r.Promises.bulk.leave(r.enterBulk(records))
	if !r.promisedAll(by, records) || !r.hasRoomForBulk() {
		return r.fillInParts(by, records, replaces)
	}
	versions, err := r.apply(records)
	if errors.Is(err, kv.ErrStoreFull) {
		return r.fillInParts(by, records, replaces)
	}
	if err == nil {
		r.Remember(records)
	}
	return versions, err
}

// maxAwaitedCopies keeps a long stream of batches from postponing an election indefinitely.
const maxAwaitedCopies = 16

// AwaitCopies waits until no records are being copied to some key ranges, or dropped from them. A promise would have to
// wait for that too; see bulkAccesses. Safety does not depend on this wait.
func (r *Replica) AwaitCopies(ctx context.Context, arcs []ring.Arc) error {
	within := func(a *bulkAccess) bool {
		return slices.ContainsFunc(a.places, func(at ring.ID) bool { return arcset.Contains(arcs, at) })
	}
	for range maxAwaitedCopies {
		running := r.Promises.bulk.list()
		i := slices.IndexFunc(running, within)
		if i < 0 {
			return nil
		}
		if err := r.Runtime.Await(ctx, func(wake func()) { r.Promises.bulk.await(running[i], wake) }); err != nil {
			return err
		}
	}
	return nil
}

// hasRoomForBulk reports whether the largest batch fits. A store checks its space only before a write, so such a batch
// could take a small store's whole reserve.
func (r *Replica) hasRoomForBulk() bool {
	stats := r.Store.Stats()
	return r.Store.Writable() == nil && (stats.MemoryLimit == 0 || stats.MemoryLimit-stats.MemoryBytes > 2*bulk.MaxBytes)
}

// fillInParts calls Fill for parts of the ordinary size. After an error, the earlier parts remain stored.
func (r *Replica) fillInParts(by kv.Ballot, records []kv.Record, replaces []kv.Version) (versions []kv.Version, err error) {
	size := 0
	for i := range records {
		size += records[i].Size()
		first := len(versions)
		if size < r.Config.BatchBytes && i+1-first < r.Config.BatchRecords && i+1 < len(records) {
			continue
		}
		part, err := r.Fill(by, records[first:i+1], replaces[first:i+1])
		if err != nil {
			return nil, err
		}
		versions, size = append(versions, part...), 0
	}
	return versions, nil
}

// promisedAll reports whether this server has promised exactly the given ballot for all records.
func (r *Replica) promisedAll(by kv.Ballot, records []kv.Record) bool {
	var promise *kv.Promise
	for i := range records {
		if at := records[i].Place; promise == nil || !promise.Arc.Contains(at) {
			promise = r.Promises.At(at)
		}
		if promise.Promised != by {
			return false
		}
	}
	return true
}
