package serve

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/keyspace"
	"github.com/chordkv/chord/node/kv"
)

// fullFor is how long the owner assumes that a replica is still full after the replica has rejected a write for lack of
// space.
const fullFor = 500 * time.Millisecond

// rejectIfFull rejects the writes for which there is no space, before anything is changed. If the local store is full,
// it first removes expired values. Deletes, touches and writes that shrink a value eventually free space, so they may
// use the store's reserve. Otherwise, if a job queue had filled the store, clients could not pop jobs from that queue
// to free space.
func (b *batch) rejectIfFull() {
	s := b.server
	full := s.replica.Store.Writable()
	var reserveFull error
	if full != nil {
		s.replica.ExpireSome()
		s.OnStoreFull()
		full = s.replica.Store.Writable()
		reserveFull = s.replica.Store.Deletable()
	}
	if full == nil {
		full = b.checkReplicaSpace()
	}
	if full == nil {
		return
	}
	stats := s.replica.Store.Stats()
	b.ops = slices.DeleteFunc(b.ops, func(o owned) bool {
		err := full
		switch {
		case stats.MemoryLimit > 0 && s.addsNothing(&o):
			err = nil
		case o.Kind == kv.OpDelete || o.Kind == kv.OpTouch, s.overtakenInCache(&o, &stats):
			err = reserveFull
		case o.Shrinks && withinReserve(&stats, shrinkReserve):
			err = reserveFull
			if keyspace.KindOf(o.Key) == keyspace.Page { // one command can write any number of pages
				stats.MemoryBytes += int64(len(o.Value))
			}
		}
		if err != nil {
			b.answer(&o, kv.Result{}, err)
		}
		return err != nil
	})
	b.flush()
}

// The reserve of an in-memory store is divided among writes, so that those which add data cannot block those which free
// it. Each constant is the divisor of the memory limit that gives the permitted excess. A store on disk protects the
// end of its reserve itself, but Replace on an in-memory store ignores the limit.
const (
	replyReserve  = 16 // for the replies that are kept for retries
	growthReserve = 8  // for commands that Redis serves at maxmemory although they add data, such as XREADGROUP
	shrinkReserve = 4  // for all writes with Op.Shrinks
)

// withinReserve reports whether a store exceeds its memory limit by less than the given part of the limit.
func withinReserve(stats *kv.StoreStats, part int64) bool {
	return stats.MemoryLimit == 0 || stats.MemoryBytes-stats.MemoryLimit < stats.MemoryLimit/part
}

// addsNothing reports whether a write that may use the reserve replaces a value with one that is no larger. An
// in-memory store never rejects such a write, however full it is.
func (s *Server) addsNothing(o *owned) bool {
	if o.Kind != kv.OpDelete && o.Kind != kv.OpTouch && !o.Shrinks {
		return false
	}
	r, ok, err := s.replica.Store.GetAt(o.place, o.Key)
	return err == nil && ok && !r.Tombstone && len(o.Value) <= len(r.Value)
}

// overtakenInCache reports whether a write belongs to an in-memory cache, and may use the reserve. The cache admits
// writes only while the store has space, but replicated writes and tombstones can fill the store in the meantime.
func (s *Server) overtakenInCache(o *owned, stats *kv.StoreStats) bool {
	cache := s.Disposer()
	nearLimit := stats.MemoryBytes > stats.MemoryLimit/8*7 // otherwise the machine or another replica is out of memory
	return cache != nil && nearLimit && withinReserve(stats, shrinkReserve) && cache.Evicts(o.Key, o.Value)
}

// MayOverdraw implements redis.Reserve for the Runner.
func (v *view) MayOverdraw(key []byte) bool {
	s := v.server
	if quota, ok := s.Events.Cache.(interface{ MayOverdraw(key []byte) bool }); ok && key != nil && !quota.MayOverdraw(key) {
		return false
	}
	if s.replica.Store.Writable() == nil {
		return true
	}
	stats := s.replica.Store.Stats()
	return withinReserve(&stats, growthReserve)
}

// storeReplies stores a turn's large replies for retries, and reports whether it has. If there is no space for them, a
// turn that drains the store commits without them, and a retry of one of its programs reports an unknown outcome.
func (t *turn) storeReplies(replies []byte) (stored bool, err error) {
	stats := t.server.replica.Store.Stats()
	stats.MemoryBytes += int64(len(replies))
	if !withinReserve(&stats, replyReserve) {
		return false, nil
	}
	err = t.writeBlob(replies)
	if errors.Is(err, kv.ErrStoreFull) && t.shrinks() {
		t.server.deleteBlobs(t.name, []blob{t.blob})
		t.blob = blob{}
		return false, nil
	}
	return err == nil, err
}

// shrinkingWrite describes a write with Op.Shrinks. Unlike the write itself, it stays valid after the write has been
// answered, when RPCs to slow replicas may still be running.
type shrinkingWrite struct {
	index  int // position among the writes that are replicated together
	by     kv.Ballot
	record []kv.Record // always has one element
}

// shrinking returns the writes that have Op.Shrinks set, and the touches. records holds the record of each write.
func shrinking(writes []write, records []kv.Record) (list []shrinkingWrite) {
	for i := range writes {
		if writes[i].Shrinks || writes[i].Kind == kv.OpTouch {
			list = append(list, shrinkingWrite{i, writes[i].keyRange.Ballot, records[i : i+1]})
		}
	}
	return list
}

// retryInReserve resends the shrinking writes that a full replica has rejected, this time with an RPC that may use the
// replica's reserve, and updates their answers. That RPC is safe here: a replica checks its capacity only after it has
// accepted the ballot, so the replica is in sync and keeps the newer version, as in a normal write. The records are
// sent one at a time, so that a rejection still means that nothing was stored.
func (s *Server) retryInReserve(to kv.Member, writes []shrinkingWrite, answers []reply) {
	for _, w := range writes {
		a := &answers[w.index]
		if !errors.Is(a.err, kv.ErrStoreFull) {
			continue
		}
		var versions []kv.Version
		if to.Addr == s.Address {
			versions, a.err = s.replica.ApplyDecidedBy(w.by, w.record)
		} else {
			versions, a.err = s.replica.CallApply(s.Context, to, w.by, w.record, make([]kv.Version, 1))
		}
		if len(versions) == 1 { // otherwise batch.count rejects the zero version
			a.version = versions[0]
		}
	}
}

// checkReplicaSpace returns ErrStoreFull if so many replicas have recently been full that a write cannot reach its
// quorum.
func (b *batch) checkReplicaSpace() error {
	s := b.server
	if s.full.Count.Load() == 0 {
		return nil
	}
	now := s.Steady()
	withSpace := slices.DeleteFunc(slices.Clone(b.keyRange.Group), func(m kv.Member) bool { return s.full.Has(m.Addr, now) })
	if need := s.Need(b.ops[0].Level, s.Config.WriteQuorum, len(b.keyRange.Group)); len(withSpace) < need {
		return fmt.Errorf("%w: only %d of %d replicas have free space", kv.ErrStoreFull, len(withSpace), len(b.keyRange.Group))
	}
	return nil
}
