package serve

import (
	"errors"
	"fmt"
	"slices"
	"time"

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
	b.ops = slices.DeleteFunc(b.ops, func(o owned) bool {
		err := full
		mayUseReserve := o.Kind == kv.OpDelete || o.Kind == kv.OpTouch || (o.Shrinks && s.canShrink())
		if mayUseReserve {
			err = reserveFull
		}
		if err != nil {
			b.answer(&o, kv.Result{}, err)
		}
		return err != nil
	})
	b.flush()
}

// canShrink reports whether a write with Op.Shrinks may use the local store's reserve. The mark comes from the client,
// so such writes must not consume the end of the reserve, which deletes depend on. A store on disk enforces that
// itself, but Replace on an in-memory store ignores the limit.
func (s *Server) canShrink() bool {
	stats := s.replica.Store.Stats()
	return stats.MemoryLimit == 0 || stats.MemoryBytes-stats.MemoryLimit < stats.MemoryLimit/4
}

// shrinkingWrite describes a write with Op.Shrinks. Unlike the write itself, it stays valid after the write has been
// answered, when RPCs to slow replicas may still be running.
type shrinkingWrite struct {
	index  int // position among the writes that are replicated together
	by     kv.Ballot
	record []kv.Record // always has one element
}

// shrinking returns the writes that have Op.Shrinks set. records holds the record of each write.
func shrinking(writes []write, records []kv.Record) (list []shrinkingWrite) {
	for i := range writes {
		if writes[i].Shrinks {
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
