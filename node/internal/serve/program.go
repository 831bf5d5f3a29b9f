package serve

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
)

// A program is a list of Redis commands, such as LPOP or a script, that runs at the owner of its keys. A turn passes
// all waiting programs of its queue to the kv.Runner, and commits their writes and their receipts together: in the
// key's record if they have used one key, and otherwise in the tag's journal (journal.go). retry_program.go explains
// why a retried program takes effect only once.

// runner holds the arguments of SetRunner.
type runner struct {
	run      kv.Runner
	outdated func(addr string) bool
}

// SetRunner implements Process.SetRunner.
func (s *Server) SetRunner(run kv.Runner, outdated func(addr string) bool) {
	s.runner.Store(&runner{run, outdated})
}

// atomicChange is the state of a turn whose jobs take effect together or not at all.
type atomicChange struct {
	batch   kv.Batch // the result of the Runner
	outcome error    // of the commit; ErrUnknown until it has ended
	ended   bool     // the Runner has been told the outcome
	oneKey  bool     // the turn commits without the journal
	blob    blob     // holds the turn's large replies
	unused  []blob   // the blobs that no receipt will refer to after the commit

	events *feed.Events // of the programs; nil if nobody wanted them when the programs ran

	journalState
}

const (
	// maxPrograms is the largest number of programs in one call of the Runner.
	maxPrograms = 256
	// maxConflicts is how many consecutive turns may be discarded because their keys have changed since they were read.
	// The queue keeps writes out, so the only causes are expiry and missing pages.
	maxConflicts = 8
	// maxExpiryConflicts is how many of those turns may be discarded because of straddlesExpiry. Without a limit, a
	// long program could never finish on a tag whose keys keep expiring.
	maxExpiryConflicts = 2
)

// age returns the time since the first attempt of a program, including its wait in the queue.
func (j *job) age() time.Duration { return j.Age + kv.Elapsed(j.arrived, j.server.Steady()) }

// runPrograms executes the turn's jobs, which are programs, and creates their commit.
func (t *turn) runPrograms() {
	t.atomicChange = atomicChanges.Get()
	t.outcome = kv.ErrUnknown
	if n := t.runnable(); n < len(t.jobs) {
		t.queue.putBack(t.jobs[n:])
		t.jobs = t.jobs[:n]
	}
	if p := t.previous; p != nil {
		// The programs are about to build on the previous turn's journal, so it can no longer be aborted.
		p.outcome = nil
		t.endNow(p)
	}
	err := t.checkRunnable()
	if err == nil {
		err = t.deduplicate()
		t.dropLate() // last, because the reads so far may have waited for other replicas
	}
	if err == nil && len(t.jobs) > 0 {
		t.out.flush()
		err = t.execute()
		if err == nil {
			err = t.commitPrograms()
		} else if r, ok := errors.AsType[reservation](err); ok {
			t.park(r)
			return
		}
	}
	if err != nil {
		t.reply(t.out, withoutEffect(err))
	}
}

// checkRunnable returns an error unless this server can run programs, and every replica can store their receipts.
func (t *turn) checkRunnable() error {
	r := t.server.runner.Load()
	if r == nil {
		return fmt.Errorf("%w: this server does not run programs", kv.ErrInvalid)
	}
	for _, m := range t.keyRange.Group {
		if r.outdated != nil && r.outdated(m.Addr) {
			return fmt.Errorf("%w: the replica %s runs a release that does not support programs", kv.ErrInvalid, m.Addr)
		}
	}
	if t.queue.tagged && t.journal == nil {
		return owner.ErrElecting // the keys of the tag are in two ranges
	}
	return nil
}

// dropLate fails the programs whose senders have stopped waiting, so that they do not start.
func (t *turn) dropLate() {
	now, known := t.server.Agreed()
	t.jobs = slices.DeleteFunc(t.jobs, func(j *job) bool {
		late := j.from.ctx.Err()
		if late == nil && known && t.server.overdueAt(now, j.Deadline) {
			late = kv.ErrOverdue
		}
		if late != nil {
			t.out.fail(j, fmt.Errorf("the program waited too long for its turn: %w", late))
		}
		return late != nil
	})
}

// execute calls the Runner and checks its result. If the Runner stops early, execute puts the remaining programs back
// into the queue.
func (t *turn) execute() (err error) {
	programs := make([][]byte, len(t.jobs))
	for i, j := range t.jobs {
		programs[i] = j.Value
	}
	if t.server.Sink.Load().WantsEvents() {
		t.events = new(feed.Events)
	}
	if t.batch, err = t.server.runner.Load().run(view{t}, programs); err != nil {
		if conflicts(err) && t.queue.conflicts >= maxConflicts {
			return errlike.New(kv.ErrCorrupt, "part of the stored data is missing: %v", err)
		}
		return err
	}
	n := len(t.batch.Replies)
	if n == 0 || n > len(t.jobs) {
		return fmt.Errorf("%w: the runner returned %d replies to %d programs", kv.ErrInvalid, n, len(t.jobs))
	}
	t.queue.putBack(t.jobs[n:])
	t.jobs = t.jobs[:n]
	if t.queue.conflicts < maxExpiryConflicts && t.straddlesExpiry() {
		return fmt.Errorf("%w: keys expired while they were being read", kv.ErrCondition)
	}
	for i, r := range t.batch.Replies {
		if r.Wrote && t.jobs[i].Floor == 0 {
			return fmt.Errorf("%w: a read-only program tried to write", kv.ErrInvalid)
		}
	}
	for i := range t.batch.Writes {
		if err := t.change(&t.batch.Writes[i]); err != nil {
			return err
		}
	}
	return nil
}

// commitPrograms decides how the turn commits: with a confirmation of the ballot, with one record, or through the
// journal.
func (t *turn) commitPrograms() error {
	// A receipt must be stored even if no value has changed, as when a push and a pop cancel out. Otherwise a retry of
	// one of those programs would run again (mutant.CanceledUnwritten).
	writes := len(t.batch.Writes) > 0
	for i := range t.jobs {
		if t.needsReceipt(i) && (t.jobs[i].Retry || !mutant.CanceledUnwritten.On()) {
			writes = true
		}
	}
	// The turn needs the journal even if it has written one key and only read the others, because its receipts must be
	// found under any of them. It also needs the journal while an earlier one exists; see mustFinishJournal.
	journaled := len(t.cells) > 1 || (t.journal != nil && t.journal.Exists())
	switch {
	case !writes && t.previous != nil && len(t.previous.records) > 0:
		t.carryPrevious(t.newCommit(readsCommitted)) // the replies reveal the keys of that commit
		return nil
	case !writes && mutant.ProgramUnconfirmed.On():
		t.reply(t.out, nil)
		return nil
	case !writes:
		// The replies reveal stored values, so they must wait until a quorum has confirmed the ballot, as for any read
		// (mutant.ProgramUnconfirmed).
		t.whenConfirmed(t.jobs[0], t.reply)
		return nil
	case journaled:
		receipts, err := t.newReceipts(t.journal)
		if err != nil {
			return err
		}
		return t.commitJournal(receipts)
	}
	return t.commitKey(t.cells[0])
}

// commitKey creates the commit of a turn that has used only one key.
func (t *turn) commitKey(key *cell) error {
	s := t.server
	if err := t.restoreValue(key); err != nil {
		return err
	}
	op := key.rewrite()
	op.Deadline = t.deadline()
	if err := s.space(t.keyRange, kv.LevelQuorum).check(&op, &key.Record); err != nil {
		return err
	}
	receipts, err := t.newReceipts(key)
	if err != nil {
		return err
	}
	if err := t.enter(); err != nil {
		return err
	}
	var record kv.Record
	how := recordOptions{history: keepHistory, receipts: receipts, unchanged: key.write == nil || t.jobs[0].kind == checkpointing}
	how.version = key.version
	if _, err := s.build(&record, &op, &key.Record, how); err != nil {
		return err
	}
	t.oneKey, t.written = true, record.Version
	c := t.newCommit(keyCommitted)
	c.records = append(c.records, record)
	c.cells = append(c.cells, key)
	c.reserve = usesReserve(&op)
	c.noteGone(&key.Record, &record)
	return nil
}

// keyCommitted handles the outcome of the commit from commitKey.
func keyCommitted(c *commit, out *outbox, err error) {
	t := c.turn
	if err == nil {
		t.server.noteLogs(c.records)
	}
	t.reply(out, err)
	t.partDone(out)
}

// readsCommitted handles the outcome of a commit that has only the keys of the previous turn.
func readsCommitted(c *commit, out *outbox, err error) {
	t := c.turn
	t.carried.keysWritten(out, err)
	t.reply(out, withoutEffect(err))
	t.partDone(out)
}

// deadline returns the Op.Deadline of the turn's commit, which is the earliest deadline of its jobs.
func (t *turn) deadline() (earliest int64) {
	for _, j := range t.jobs {
		if j.Deadline != 0 && (earliest == 0 || j.Deadline < earliest) {
			earliest = j.Deadline
		}
	}
	return earliest
}

// shrinks reports whether the turn may use the reserve of a full store.
func (t *turn) shrinks() bool {
	if len(t.jobs) > 0 && t.jobs[0].kind == transaction {
		return t.jobs[0].Shrinks
	}
	return !slices.ContainsFunc(t.batch.Writes, func(w kv.Op) bool { return w.Kind == kv.OpPut && !w.Shrinks })
}

// acks returns how many replicas are known to have stored each record of a committed atomicChange.
func (t *turn) acks() int {
	return t.pageAcks.With(t.server.Need(kv.LevelQuorum, t.server.Config.WriteQuorum, len(t.keyRange.Group)))
}

// reply answers the jobs of an atomicChange according to err, the outcome of their commit. If the commit certainly had
// no effect and another turn may succeed, reply puts the programs back into the queue instead.
func (t *turn) reply(out *outbox, err error) {
	s, q := t.server, t.queue
	acks := t.acks()
	t.leave()
	t.outcome = err
	if sink := s.Sink.Load(); sink.WantsEvents() {
		t.reportEvents(sink, err)
	}
	if !t.ended && t.needsEnd() {
		q.unended = t // end may block, and so must wait for the next round
	}
	if len(t.jobs) > 0 && t.jobs[0].kind == transaction {
		t.replyToTransaction(out, acks, err)
		return
	}
	certain := err != nil && !errors.Is(err, kv.ErrUnknown)
	switch {
	case certain && conflicts(err) && q.conflicts < maxConflicts:
		q.conflicts++
		q.putBack(t.jobs)
		return
	case certain && conflicts(err):
		err = errlike.New(kv.ErrConsistency, "the keys kept changing while the program ran: %v", err)
	case certain && errors.Is(err, kv.ErrOverdue) && s.overdue(t.deadline()):
		// The next turn fails the overdue programs and runs the others.
		q.putBack(t.jobs)
		return
	case certain && causedByPrograms(err) && len(t.jobs) > 1:
		// One program may have caused the failure of all, so give each a turn of its own. For example, a full store
		// accepts a pop, but not the push before it.
		q.alone = len(t.jobs)
		q.putBack(t.jobs)
		return
	}
	q.conflicts = 0
	if certain && len(t.jobs) == 1 {
		err = t.jobs[0].retryIfCache(err)
	}
	rejected := certain && causedByPrograms(err) && !errors.Is(err, kv.ErrCorrupt)
	var version kv.Version // tells WAIT which server has acknowledged the programs; other rings save those bytes
	if !t.written.IsZero() && s.electionsMayLose(q.place) {
		version = t.written
	}
	for i, j := range t.jobs {
		changedNothing := err == nil && !t.needsReceipt(i)
		if j.Floor != 0 && (changedNothing || rejected) {
			// The program has no receipt, so the request table must stop a duplicate of it. See deduplicate.
			s.replica.Requests().Refuse(j.Request)
		}
		if err != nil {
			out.fail(j, err)
		} else {
			out.succeed(j, kv.Result{Value: t.batch.Replies[i].Value, Version: version, Acks: acks, Fresh: true})
			j.recycle()
		}
	}
	t.jobs = nil
}

// needsEnd reports whether the method end has anything to do.
func (t *turn) needsEnd() bool { return t.batch.Done != nil || t.blob.size > 0 || len(t.unused) > 0 }

// endNow ends an earlier turn on the task of this turn, before the Runner is called again.
func (t *turn) endNow(earlier *turn) {
	if t.queue.unended == earlier {
		t.queue.unended = nil
	}
	earlier.round, earlier.out = t.round, t.out
	earlier.end()
}

// end reports the outcome of the commit to the Runner, and deletes the blobs that no receipt refers to. If the outcome
// is unknown, all blobs stay until their TTL ends.
func (t *turn) end() {
	if t.ended {
		return
	}
	t.ended = true
	if t.batch.Done != nil {
		t.batch.Done(t.outcome)
		t.batch.Done = nil // it refers to the Runner's values, and a slow replica keeps the turn in memory
	}
	switch {
	case t.outcome == nil:
		t.server.deleteBlobs(t.queue.key, t.unused)
	case t.blob.size > 0 && !errors.Is(t.outcome, kv.ErrUnknown):
		t.server.deleteBlobs(t.queue.key, []blob{t.blob})
	}
}

// conflicts reports whether err means that a key has changed since the turn read it.
func conflicts(err error) bool {
	if !errors.Is(err, kv.ErrCondition) {
		return false
	}
	var c *kv.ConditionError
	return !errors.As(err, &c) || c.Conflict != kv.Chunked
}

// causedByPrograms reports whether err depends on what the programs do, rather than on the state of the replica set.
func causedByPrograms(err error) bool {
	return errors.Is(err, kv.ErrStoreFull) || errors.Is(err, kv.ErrInvalid) ||
		errors.Is(err, kv.ErrCondition) || errors.Is(err, kv.ErrCorrupt)
}
