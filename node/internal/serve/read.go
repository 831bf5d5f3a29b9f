package serve

import (
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file chooses how the owner answers a read. The package comment explains why each kind of read is linearizable.

// read answers gets without a turn where it can. That is the case if the local store has a committed record of the key,
// and no transaction on the key's tag is unfinished. The other gets wait in their queues.
func (s *Server) read(jobs []*job) {
	if len(jobs) == 1 { // a client with large values gets one at a time
		loading, _ := s.beginLoad(s.Context, jobs[0].place, jobs[0].Key) // a stopped server fails the read below
		defer s.releaseValues(&s.values.reading, loading)
	}
	s.readAhead(jobs)
	found := make([]foundRecord, 0, len(jobs))
	var queued, unchecked []*job
	budget, refusals := budgetOf(jobs), outbox{server: s}
	for _, j := range jobs {
		if budget.refuses(j.Op) {
			refusals.fail(j, errOverBudget)
			continue
		}
		// The journal of a transaction reaches the local store before any of its keys, and leaves it after all of them
		// have committed. A read that ignored it could miss a write that another read has seen (mutant.TagOpen).
		midTxn := j.tagged && (s.replica.Journaled(j.Key) || divided(j.keyRange, j.place)) && !mutant.TagOpen.On()
		if midTxn || !s.confirmable(j) {
			queued = append(queued, j)
			continue
		}
		j.kind = localRead
		record, ok := j.readLocal()
		budget.spend(j.Op, record.Value)
		switch {
		case ok && !j.needsCheckpoint(&record):
			if j.mayHold(record.Value) {
				found = append(found, foundRecord{j, record})
			}
		case !ok && s.readNeed(j) == 1 && len(j.keyRange.Group) > 1:
			// A read at level one must not wait for a write that lacks its quorum.
			record, _ = s.replica.ReadBy(j.keyRange.Ballot, j.place, j.Key) // the gathered read reports any error
			if j.mayHold(record.Value) {
				unchecked = append(unchecked, j)
			}
		default:
			queued = append(queued, j)
		}
	}
	refusals.flush()
	s.enqueue(queued)
	for _, group := range s.groupJobs(unchecked) {
		s.Runtime.Go(func() { s.gather(group) })
	}
	confirms := make([]confirmable, len(found))
	for i := range found {
		confirms[i] = &found[i]
	}
	if len(confirms) > 0 {
		s.confirm(confirms)
	}
}

// readNeed returns how many replicas must take part in a read.
func (s *Server) readNeed(j *job) int {
	return s.Need(j.Level, s.Config.ReadQuorum, len(j.keyRange.Group))
}

// confirmable reports whether a read can do without the records of other replicas.
func (s *Server) confirmable(j *job) bool {
	return s.readNeed(j) == 1 || (s.Peers.Confirms() && j.Level != kv.LevelAll)
}

// readAll answers the gets that have waited for a turn. They see the keys as they are before the turn's own writes. If
// the previous turn has committed a journal, they do not see its changes either, which no client has been told of yet.
func (t *turn) readAll(reads []*job) {
	s := t.server
	var later, gathered []*job
	budget := budgetOf(reads)
	for _, j := range reads {
		if budget.refuses(j.Op) {
			t.out.fail(j, errOverBudget)
			continue
		}
		f := &foundRecord{job: j}
		var err error
		f.Record, err = s.replica.ReadBy(t.keyRange.Ballot, j.place, j.Key)
		budget.spend(j.Op, f.Value)
		switch {
		case hasLog(&f.Record) && t.previous != nil && t.previous.changed(j.Key):
			later = append(later, j) // that change may be the checkpoint
		case err == nil && j.needsCheckpoint(&f.Record):
			t.checkpoint(j.Key, j)
			later = append(later, j)
		case err != nil || !s.confirmable(j) || !s.trusts(t.keyRange, &f.Record):
			j.kind = gatheredRead
			gathered = append(gathered, j)
		case !j.mayHold(f.Value):
		default:
			t.confirms = append(t.confirms, f)
		}
	}
	switch {
	case len(gathered) == 0:
	case len(t.jobs) == 0 || gathered[0].joins(t.jobs[0]):
		t.jobs = append(t.jobs, gathered...)
	default:
		for _, j := range gathered {
			j.checkpointed = false // the jobs before it may start another log
		}
		t.queue.putLast(gathered)
	}
	if len(later) > 0 {
		t.postpone(append(later, t.jobs...))
		t.jobs = nil
	}
}

// gatherAll answers the turn's jobs with gathered reads. The turn lasts until they have ended, so that no write can be
// in flight or be rolled back while a read copies a record to other replicas.
func (t *turn) gatherAll() {
	var later []*job
	for _, j := range t.jobs {
		record, _ := t.server.replica.ReadBy(t.keyRange.Ballot, j.place, j.Key) // the gathered read reports any error
		if j.needsCheckpoint(&record) {
			t.checkpoint(j.Key, j)
			later = append(later, j)
			continue
		}
		held := j.mayHold(record.Value)
		if held {
			j.holds = t
			t.parts.Add(1)
			t.gathers = append(t.gathers, j)
		}
	}
	t.postpone(later)
}

// mayHold reports whether a read may keep the value that it has read from the local store, and counts a large value
// against the memory limit. If it reports false, the caller must drop both the value and the read. The read then starts
// again when memory is available.
func (j *job) mayHold(value []byte) bool {
	if len(value) < largeValue || j.heldBytes > 0 {
		return true
	}
	j.heldBytes = len(value)
	return j.server.largeReads.hold(postponedRead{bytes: j.heldBytes, job: j})
}

// releaseLarge returns bytes to the memory limit for large values, and resumes the postponed reads that now fit.
func (s *Server) releaseLarge(bytes int) {
	var jobs []*job
	resumed := s.largeReads.release(bytes)
	for _, r := range resumed {
		if r.job == nil {
			s.Runtime.Go(r.near)
		} else {
			jobs = append(jobs, r.job)
		}
	}
	if owned := jobs; len(owned) > 0 { // a closure over jobs would allocate in every call
		s.Runtime.Go(func() { s.read(owned) })
	}
}

// show sets the result of a get that has found a record.
func (s *Server) show(r *kv.Result, now time.Time, record *kv.Record, get *kv.Op) {
	r.Show(now, record, get.Bare)
	if get.Peek && !get.Bare && r.Found {
		r.Number = s.retryBytes(record)
	}
}

// retryBytes estimates the space that a record's evidence for retries takes in the store.
func (s *Server) retryBytes(record *kv.Record) int64 {
	history := len(record.History)
	if n := record.History.Len(); s.replica.InMemory() && n >= contract.MinPackedOutcomes {
		history = n * contract.PackedOutcomeBytes
	}
	return int64(history + len(record.Receipts))
}
