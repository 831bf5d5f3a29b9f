package owner

import (
	"context"
	"sync/atomic"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A peer that returns replays its old records, and only a tombstone keeps them from undoing a delete. No absence is too
// long for that, so with Config.PeerToPeer, space limits the tombstones of users' keys, and time does not (mutant
// DeletesForgotten). Other tombstones, such as those of a busy queue's pages, are purged as in any ring.

const (
	// maxKept is the number of those tombstones on one server.
	maxKept = 1 << 20
	// maxKeptBytes is the space for them, which suffices if each has the shortest History; see forced.Shortened.
	maxKeptBytes = 192 << 20
	// minTombstoneBytes applies to stores that do not count their bytes.
	minTombstoneBytes = 64
	// keptShare is the reciprocal of the largest share of the memory limit, or of the free disk space, that they take.
	keptShare = 16
	// rescanShare is the reciprocal of the share of other tombstones for which it pays to step over the kept ones.
	rescanShare = 16
)

// keptTombstones is the result of the last call of chooseKept.
type keptTombstones struct {
	from  atomic.Uint64 // the Version.Time of the oldest tombstone that fits
	count int64         // only Collect uses it
}

// guardsAgainstReplay reports whether a tombstone is of the kind that a peer keeps.
func (o *Owner) guardsAgainstReplay(t kv.Entry) bool {
	if !o.Config.PeerToPeer || mutant.DeletesForgotten.On() {
		return false
	}
	kind := keyspace.KindOf(t.Key)
	replayed := kind == keyspace.User || kind == keyspace.Block || kind == keyspace.Upload || kind == keyspace.Conflict
	return replayed && !o.replica.Disposable(t.Place, t.Key)
}

// roomForKept returns how many tombstones of the average size a peer can keep.
func (o *Owner) roomForKept(stats *kv.StoreStats) int64 {
	room := int64(maxKeptBytes)
	switch {
	case stats.MemoryLimit > 0:
		room = min(room, stats.MemoryLimit/keptShare)
	case stats.DiskBytes > 0:
		room = min(room, stats.FreeBytes/keptShare)
	}
	return min(maxKept, room*stats.Tombstones/max(stats.TombstoneBytes, stats.Tombstones*minTombstoneBytes, 1))
}

// chooseKept decides which tombstones a peer keeps. It reports whether a round of Collect is worthwhile.
func (o *Owner) chooseKept(ctx context.Context, poll *gracePoll) (worthwhile bool) {
	if !o.Config.PeerToPeer {
		return true
	}
	stats := o.replica.Store.Stats()
	room, others := o.roomForKept(&stats), stats.Tombstones-o.kept.count
	if poll.threatened { // Only owners purge, so a replica with less space depends on this server.
		room = min(room, o.kept.count/2)
	}
	if others >= 0 && others < o.kept.count/rescanShare && o.kept.count <= room+room/rescanShare {
		return false
	}
	var times []uint64
	// Bound: each iteration advances by one page of the tombstones that existed at the start.
	for after, before := (kv.Entry{}), o.replica.Clock.Wall(); ; {
		page, err := o.replica.Store.Tombstones(before, after, o.Config.BatchRecords*maxPageBatches)
		if err != nil || ctx.Err() != nil {
			return false
		}
		if len(page) == 0 {
			break
		}
		after = page[len(page)-1]
		for _, t := range page {
			if o.guardsAgainstReplay(t) {
				times = append(times, t.Version.Time)
			}
		}
	}
	var from uint64
	if excess := int64(len(times)) - room; excess > 0 && !mutant.DeletesUnlimited.On() {
		from = times[excess-1] + 1
	}
	o.kept.from.Store(from)
	o.kept.count = min(int64(len(times)), room)
	return true
}

// NoteReplayedTombstone must precede the commit of a replayed record that is a tombstone, or will become one. Its old
// version would suggest that it predates the current ballot, so purges wait for another election; see mayPurge.
func (o *Owner) NoteReplayedTombstone() {
	if !mutant.ReplayPurgedUnelected.On() {
		hlc.Raise(&o.replayed, o.replica.Clock.ExpiryTime())
	}
}
