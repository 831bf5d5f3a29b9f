package serve

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// turn is one batch of programs from one queue, from its first read to its replies. A turn reads only committed
// records, runs the programs on them in memory, and then commits all writes and receipts together. No program is
// answered with its reply before that commit has succeeded.
//
// All reads of a turn and its commit use one ballot. Otherwise a server that lost the key range and regained it could
// commit on the basis of stale reads (mutant.BallotPerCommit).
type turn struct {
	view
	queue   *queue
	jobs    []*job // the programs that have not been answered yet
	journal *cell  // the record of the tag's journal, or nil for a key without a tag
	batch   kv.Batch

	journaled bool      // the turn commits through the journal instead of with op
	op        kv.Op     // a conditional write, or a get that confirms the ballot
	by        authority // the ballot and the receipts of the commit
	blob      blob      // holds the turn's large replies
	unused    []blob    // the blobs that no receipt will refer to after the commit
	outcome   error     // the result of the commit; ErrUnknown until reply sets it
}

// maxConflicts is how many consecutive turns may be discarded because their keys have changed since they were read. The
// latch keeps other writes out, so the only causes are expiry and writes that began before the queue existed.
const maxConflicts = 8

// maxExpiryConflicts is how many of those turns may be discarded because of view.straddlesExpiry. Without a limit, a
// long program could never finish on a tag whose keys keep expiring.
const maxExpiryConflicts = 2

// newTurn takes the next programs from a queue. The caller must have locked the queue's latch.
func (s *Server) newTurn(q *queue) *turn {
	return &turn{view: view{server: s, name: q.name, tagged: q.tagged}, queue: q, jobs: q.take(), outcome: kv.ErrUnknown}
}

// run runs the programs and prepares their commit. If it returns false, there is nothing to commit, and every program
// has been answered or put back into the queue. The caller must call end in either case. See runTagTurn for the meaning
// of applied.
func (t *turn) run(applied *txn) bool {
	var out replies
	defer out.flush()
	t.dropLate(&out)
	if len(t.jobs) == 0 {
		return false
	}
	err := t.begin(applied)
	if err == nil {
		err = t.deduplicate(&out)
		// Check again, because the reads so far may have waited for other replicas or recovered a journal.
		t.dropLate(&out)
	}
	out.flush()
	if err == nil && len(t.jobs) > 0 {
		err = t.execute()
		if err == nil {
			err = t.prepare()
		}
	}
	if err != nil {
		t.reply(&out, 0, withoutEffect(err))
	}
	return err == nil && len(t.jobs) > 0
}

// dropLate fails the programs whose senders have stopped waiting, so that they do not start.
func (t *turn) dropLate(out *replies) {
	now, known := t.server.Agreed()
	t.jobs = slices.DeleteFunc(t.jobs, func(j *job) bool {
		late := j.from.ctx.Err()
		if late == nil && known && t.server.overdueAt(now, j.Deadline) {
			late = kv.ErrOverdue
		}
		if late != nil {
			out.fail(j, fmt.Errorf("the program waited too long for its turn: %w", late))
		}
		return late != nil
	})
}

// begin fixes the turn's ballot, checks that every replica can store receipts, and reads the tag's journal.
func (t *turn) begin(applied *txn) error {
	s, first := t.server, t.jobs[0]
	t.keyRange = s.owner.Owning(first.place, first.Op)
	if t.keyRange == nil {
		return s.owner.WhyUnowned(first.place)
	}
	t.by.ballot = t.keyRange.Ballot
	r := s.runner.Load()
	if r == nil {
		return fmt.Errorf("%w: this server does not run programs", kv.ErrInvalid)
	}
	for _, m := range t.keyRange.Group {
		if r.outdated != nil && r.outdated(m.Addr) {
			return fmt.Errorf("%w: the replica %s runs a release that does not support programs", kv.ErrInvalid, m.Addr)
		}
	}
	if t.tagged {
		return t.readJournal(applied)
	}
	return nil
}

// execute calls the Runner and checks its result. If the Runner stops early, execute puts the remaining programs back
// into the queue.
func (t *turn) execute() (err error) {
	programs := make([][]byte, len(t.jobs))
	for i, j := range t.jobs {
		programs[i] = j.Value
	}
	if t.batch, err = t.server.runner.Load().run(&t.view, programs); err != nil {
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

// prepare decides how the turn commits: with a read that confirms the ballot, with one conditional write, or through
// the journal.
func (t *turn) prepare() error {
	s := t.server
	if mutant.BallotPerCommit.On() {
		t.by.ballot = cmp.Or(s.owner.Ranges.At(t.queue.place), t.keyRange).Ballot
	}
	// A receipt must be stored even if no value has changed, as when a push and a pop cancel out. Otherwise a retry of
	// one of those programs would run again (mutant.CanceledUnwritten).
	writes := len(t.batch.Writes) > 0
	for i := range t.jobs {
		if t.needsReceipt(i) && (t.jobs[i].Retry || !mutant.CanceledUnwritten.On()) {
			writes = true
		}
	}
	if !writes {
		// The replies reveal stored values, so they must wait until a quorum has confirmed the ballot, as for any read
		// (mutant.ProgramUnconfirmed).
		t.op = kv.Op{Kind: kv.OpGet, Key: t.jobs[0].Key, Bare: true}
		if mutant.ProgramUnconfirmed.On() {
			t.op.Level = kv.LevelOne
		}
		return nil
	}
	// The turn needs the journal even if it has written one key and only read the others. If a single write reached
	// only a minority, it could surface after the keys that it was computed from had changed. A journal is applied only
	// if all of its keys are unchanged.
	t.journaled = len(t.cells) > 1
	if t.journaled {
		return t.addReceipts(t.journal)
	}
	t.op = t.cells[0].rewrite()
	t.op.Request = s.newRequest()
	t.op.Deadline = t.deadline()
	return t.addReceipts(t.cells[0])
}

// deadline returns the Op.Deadline of the turn's commit, which is the earliest deadline of its programs.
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
	return !slices.ContainsFunc(t.batch.Writes, func(w kv.Op) bool { return w.Kind == kv.OpPut && !w.Shrinks })
}

// reply answers the programs according to err, the result of the commit. If the commit certainly had no effect and
// another turn may succeed, reply puts the programs back into the queue instead.
func (t *turn) reply(out *replies, acks int, err error) {
	q := t.queue
	requests := t.server.replica.Requests()
	t.outcome = err
	certain := err != nil && !errors.Is(err, kv.ErrUnknown)
	switch {
	case certain && conflicts(err) && q.conflicts < maxConflicts:
		q.conflicts++
		q.putBack(t.jobs)
		return
	case certain && conflicts(err):
		err = errlike.New(kv.ErrConsistency, "other writes kept changing the key: %v", err)
	case certain && errors.Is(err, kv.ErrOverdue) && t.server.overdue(t.deadline()):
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
	rejected := certain && causedByPrograms(err) && !errors.Is(err, kv.ErrCorrupt)
	for i, j := range t.jobs {
		changedNothing := err == nil && !t.needsReceipt(i)
		if j.Floor != 0 && (changedNothing || rejected) {
			// The program has no receipt, so the request table must stop a duplicate of it. See deduplicate.
			requests.Refuse(j.Request)
		}
		if err != nil {
			out.fail(j, err)
		} else {
			out.succeed(j, t.batch.Replies[i].Value, acks, true)
		}
	}
}

// end reports the outcome of the commit to the Runner, and deletes the blobs that no receipt refers to. If the outcome
// is unknown, all blobs stay until their TTL ends.
func (t *turn) end() {
	if t.batch.Done != nil {
		t.batch.Done(t.outcome)
	}
	switch {
	case t.outcome == nil:
		t.server.deleteBlobs(t.name, t.unused)
	case t.blob.size > 0 && !errors.Is(t.outcome, kv.ErrUnknown):
		t.server.deleteBlobs(t.name, []blob{t.blob})
	}
}

// conflicts reports whether err means that a key has changed since the turn read it.
func conflicts(err error) bool {
	var c *kv.ConditionError
	return errors.Is(err, kv.ErrCondition) && (!errors.As(err, &c) || c.Conflict != kv.Chunked)
}

// causedByPrograms reports whether err depends on what the programs do, rather than on the state of the replica set.
func causedByPrograms(err error) bool {
	return errors.Is(err, kv.ErrStoreFull) || errors.Is(err, kv.ErrInvalid) ||
		errors.Is(err, kv.ErrCondition) || errors.Is(err, kv.ErrCorrupt)
}

// withoutEffect converts an error that occurred before the commit. The sender must not conclude from that error that
// the program may have been applied, or that this server is down.
func withoutEffect(err error) error {
	if errors.Is(err, kv.ErrUnknown) || errors.Is(err, kv.ErrUnreachable) {
		return errlike.New(kv.ErrConsistency, "a write that had to precede the commit failed: %v", err)
	}
	return err
}
