package serve

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// fullFor is how long the owner assumes that a replica is still full after the replica has rejected a write for lack of
// space.
const fullFor = 500 * time.Millisecond

// The reserve of an in-memory store is divided among writes, so that those which add data cannot block those which free
// it. Each constant is the divisor of the memory limit that gives the permitted excess. A store on disk protects the
// end of its reserve itself, but Replace on an in-memory store ignores the limit. Ordinary writes from other
// owners can take a sixteenth, so each excess must be larger than that.
const (
	replyReserve  = 12                    // for the replies that are kept for retries
	growthReserve = 8                     // for commands such as XREADGROUP, which add data even at maxmemory
	shrinkReserve = replica.MemoryReserve // for all writes with Op.Shrinks
)

// space describes a replica set that has no space for ordinary writes. A nil space has room for all writes.
type space struct {
	server      *Server
	full        error
	reserveFull error // nil if the local store still accepts deletes
	stats       kv.StoreStats

	replicasFull bool // the other replicas have recently been too full for a quorum
}

// space returns nil if the replicas of a key range have space for a write. If the local store is full, it first removes
// expired values.
func (s *Server) space(keyRange *owner.Range, level kv.Level) *space {
	full := s.replica.Store.Writable()
	var reserveFull error
	if full != nil {
		s.replica.ExpireSome()
		s.replica.OnStoreFull()
		full = s.replica.Store.Writable()
		reserveFull = s.replica.Store.Deletable()
	}
	localSpace := full == nil
	if localSpace && s.full.Count.Load() > 0 {
		full = s.checkReplicaSpace(keyRange, level)
	}
	if full == nil {
		return nil
	}
	return &space{s, full, reserveFull, s.replica.Store.Stats(), localSpace}
}

// usesReserve reports whether a write may use the reserve of a full store. Deletes, touches and writes that shrink a
// value eventually free space. Without the reserve, clients could not pop jobs from a queue that has filled the store.
func usesReserve(op *kv.Op) bool {
	return op.Kind == kv.OpDelete || op.Kind == kv.OpTouch || op.Shrinks
}

// check returns an error if there is no space for a write that replaces the record latest. It is called before anything
// is changed.
func (sp *space) check(op *kv.Op, latest *kv.Record) error {
	switch {
	case sp == nil:
		return nil
	case !usesReserve(op) && sp.overtakenInCache(op.Key, op.Value):
		return sp.reserveFull
	case !usesReserve(op):
		return sp.full
	case sp.stats.MemoryLimit > 0 && latest.Exists() && len(op.Value) <= len(latest.Value):
		return nil // an in-memory store never rejects a write that adds nothing, however full it is
	case op.Kind == kv.OpDelete || op.Kind == kv.OpTouch || withinReserve(&sp.stats, shrinkReserve):
		return sp.reserveFull
	}
	return sp.full
}

// overtakenInCache reports whether a write belongs to a cache, and may use the reserve. The cache admits writes only
// while the store has space, but replicated writes and tombstones can fill the store in the meantime. The
// owner learns of full replicas only from a write that it has already admitted; see evictForReplicas.
func (sp *space) overtakenInCache(key, value []byte) bool {
	if !sp.server.evicts(key, value) {
		return false
	}
	if sp.stats.MemoryLimit == 0 {
		return sp.server.replica.Store.Writable() != nil // otherwise a replica is full, and the sender must retry
	}
	nearLimit := sp.stats.MemoryBytes > sp.stats.MemoryLimit/8*7 // otherwise the machine or a replica is out of memory
	return (nearLimit || sp.replicasFull) && withinReserve(&sp.stats, shrinkReserve)
}

// overtaken is like overtakenInCache, for records that a full replica has rejected.
func (s *Server) overtaken(records []kv.Record, replicasFull bool) bool {
	if s.Disposer() == nil {
		return false
	}
	sp := space{server: s, stats: s.replica.Store.Stats(), replicasFull: replicasFull}
	return sp.allOvertaken(records)
}

// allOvertaken reports whether overtakenInCache is true for all records that have a value.
func (sp *space) allOvertaken(records []kv.Record) bool {
	return !slices.ContainsFunc(records, func(r kv.Record) bool {
		return !r.Tombstone && !sp.overtakenInCache(r.Key, r.Value)
	})
}

// checkJournal is like check for the journal of a turn. It also counts the value itself, which can be much larger than
// any other. It sets t.overtaken.
func (sp *space) checkJournal(put *kv.Op, t *turn) error {
	if sp == nil || t.neutral && sp.stats.MemoryLimit > 0 {
		return nil
	}
	if len(put.Value) > maxOverlapBytes {
		sp.stats.MemoryBytes += int64(len(put.Value))
	}
	// The journal's key does not name a database, so the keys that the turn writes decide.
	t.overtaken = !put.Shrinks && sp.overtakenInCache(t.jobs[0].Key, nil) && sp.allOvertaken(t.records)
	if t.overtaken {
		return sp.reserveFull
	}
	return sp.check(put, &t.journal.Record)
}

// checkStaged returns an error if an in-memory store would reject the later commits of a staged journal. That journal
// would make other writes fail, and would then fail itself, possibly on only some replicas.
func (t *turn) checkStaged(journalBytes int) error {
	stats := t.server.replica.Store.Stats()
	stats.MemoryBytes += int64(journalBytes + journalBytes/16) // as the store counts it
	fits := journalBytes <= maxStepBytes || withinReserve(&stats, replica.CopyReserve)
	if fits || t.shrinks() || t.server.evicts(t.jobs[0].Key, nil) {
		return nil
	}
	return fmt.Errorf("%w: the transaction's %d MiB do not fit in the free memory", kv.ErrStoreFull, journalBytes>>20)
}

// addsNothing reports whether the turn changes only existing keys, and makes no value longer. An in-memory store
// accepts the journal of such a turn however full it is, because the journal is deleted once the keys are written.
func (t *turn) addsNothing() bool {
	return len(t.records) > 0 && !slices.ContainsFunc(t.cells, func(c *cell) bool {
		return c.next != nil && (!c.Exists() || len(c.next.Value) > c.valueBytes())
	})
}

// reserve is like check for the write of a page, and counts it against the space for the next pages. One command can
// write any number of pages.
func (sp *space) reserve(j *job) error {
	if sp == nil || j.Reads() {
		return nil
	}
	latest, _, _ := j.server.replica.Store.GetAt(j.place, j.Key) // the page's turn reports any error
	err := sp.check(j.Op, &latest)
	if err == nil && len(j.Value) > len(latest.Value) {
		sp.stats.MemoryBytes += int64(len(j.Value))
	}
	return j.retryIfCache(err)
}

// withinReserve reports whether a store exceeds its memory limit by less than the given part of the limit.
func withinReserve(stats *kv.StoreStats, part int64) bool {
	return stats.MemoryLimit == 0 || stats.MemoryBytes-stats.MemoryLimit < stats.MemoryLimit/part
}

// MayOverdraw implements redis.Reserve for the Runner.
func (v view) MayOverdraw(key []byte) bool {
	s := v.server
	if quota := s.Disposer(); quota != nil && key != nil && !quota.MayOverdraw(key) {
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
		t.server.deleteBlobs(t.queue.key, []blob{t.blob})
		t.blob = blob{}
		return false, nil
	}
	return err == nil, err
}

// applyInReserve resends records that a full replica has rejected, this time with an RPC that may use the replica's
// reserve. That RPC is safe here: a replica checks its capacity only after it has accepted the ballot, so the replica
// is in sync and keeps the newer version, as in a normal write.
func (s *Server) applyInReserve(to kv.Member, sp *span) ([]kv.Version, error) {
	by, records := sp.keyRange.Ballot, sp.records
	if to.Addr == s.Address {
		return s.replica.ApplyInReserve(by, records)
	}
	replaces := make([]kv.Version, len(records))
	if sp.commits[0].neutral {
		replica.MarkNeutral(records, replaces)
	}
	return s.replica.CallApply(s.Context, to, by, records, replaces)
}

// noteFull remembers that a replica has rejected a write for lack of space.
func (s *Server) noteFull(m kv.Member) {
	if m.Addr != s.Address {
		now := s.Steady()
		s.full.Add(m.Addr, now, now.Add(fullFor))
	}
}

// checkReplicaSpace returns ErrStoreFull if so many replicas have recently been full that a write cannot reach its
// quorum.
func (s *Server) checkReplicaSpace(keyRange *owner.Range, level kv.Level) error {
	now := s.Steady()
	withSpace := slices.DeleteFunc(slices.Clone(keyRange.Group), func(m kv.Member) bool { return s.full.Has(m.Addr, now) })
	if need := s.Need(level, s.Config.WriteQuorum, len(keyRange.Group)); len(withSpace) < need {
		return fmt.Errorf("%w: only %d of %d replicas have free space", kv.ErrStoreFull, len(withSpace), len(keyRange.Group))
	}
	return nil
}
