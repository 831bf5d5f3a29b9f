package serve

import (
	"bytes"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// The Runner can commit changes to a large collection as a log in the collection's head, and write the pages much
// later (see package redo). Clients of older releases cannot read such a head. The owner therefore has the Runner
// remove the log, which is called a checkpoint, before any operation other than a program uses the key
// (mutant.LogShown). No client thus learns the version of a head with a log, so a checkpoint never makes a
// compare-and-set fail.

// idleCheckpoint is the interval at which the owner looks for logs that have stopped growing.
const idleCheckpoint = time.Second

// hasLog reports whether a record is the head of a collection with a log.
func hasLog(r *kv.Record) bool { return r.Form != kv.Plain && redo.HasLog(r.Value) }

// needsCheckpoint reports whether a job must wait for a checkpoint of a record. If a checkpoint has failed, the job
// proceeds with the log, which every client of this release can read. So do the Runner's own reads, which are not in
// the queue of the key's tag.
func (j *job) needsCheckpoint(r *kv.Record) bool {
	return hasLog(r) && !j.checkpointed && !j.own && !mutant.LogShown.On()
}

// checkpoint schedules a checkpoint of a key for the given job. The caller must pass that job to postpone.
func (t *turn) checkpoint(key []byte, waiting *job) {
	if slices.ContainsFunc(t.checkpoints, func(j *job) bool { return bytes.Equal(j.Key, key) }) {
		t.checkpointed = append(t.checkpointed, waiting)
		return
	}
	j := *waiting
	j.Op = &kv.Op{Kind: kv.OpProgram, Key: key, Value: redo.Checkpoint(key)}
	j.place, _ = t.server.PlaceOf(key)
	j.kind, j.heldBytes, j.pooled = checkpointing, 0, nil
	j.from = &caller{ctx: t.server.Context, deliver: func([]kv.Answer) {}}
	t.checkpoints = append(t.checkpoints, &j)
	t.checkpointed = append(t.checkpointed, waiting)
}

// postpone puts jobs back at the front of the queue, behind the checkpoints that the turn has scheduled.
func (t *turn) postpone(jobs []*job) {
	for _, j := range t.checkpointed {
		j.checkpointed = true
	}
	t.queue.putBack(jobs)
	t.queue.putBack(t.checkpoints)
	t.checkpoints, t.checkpointed = nil, nil
}

// noteLogs remembers the heads with a log among committed records, so that they get a checkpoint when they are idle.
// Until then, a server that takes the key over has to replay the log.
func (s *Server) noteLogs(records []kv.Record) {
	for i := range records {
		if !hasLog(&records[i]) {
			continue
		}
		first := s.logs.add(records[i].Key)
		if first {
			s.Runtime.AfterFunc(idleCheckpoint, s.checkpointIdle)
		}
	}
}

// checkpointIdle reads the keys whose logs have not grown since its previous call, which causes their checkpoints.
func (s *Server) checkpointIdle() {
	idle, more := s.logs.takeIdle()
	if more {
		s.Runtime.AfterFunc(idleCheckpoint, s.checkpointIdle)
	}
	gets := make([]kv.Op, len(idle))
	for i, key := range idle {
		gets[i] = kv.Op{Kind: kv.OpGet, Key: []byte(key), Bare: true}
	}
	s.serveAdmitted(s.Context, gets, func([]kv.Answer) {}) // after a failure, the log stays until the key is next read
}
