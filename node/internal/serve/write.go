package serve

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// This file executes single-key writes. The writes of one key form a chain, in which each record is computed from the
// previous one. A new owner continues the chain from the newest record that its election finds at a quorum.
//
// From a key's first conditional operation on, each record inherits the History of the previous one, with which the
// owner recognizes retries. A plain write, which is a put or delete without a condition, starts no History, except
// on a peer (recordsOverwrite). See docs/decisions/0009-conditional-operations.md.

// write is the state of one write while a turn evaluates it.
type write struct {
	*job
	turn   *turn
	record kv.Record // the record to commit
	// duplicate is true if an earlier attempt of the request was assigned a version. record then has that version or a
	// newer one.
	duplicate bool
	traced    traced
	original  *kv.Outcome // the outcome of an earlier attempt, if a trace has found one
}

// writeAll executes the turn's jobs, which are single-key writes. The writes of each key form one commit.
func (t *turn) writeAll() {
	if err := t.enter(); err != nil {
		t.out.failAll(t.jobs, err)
		return
	}
	s := t.server
	now, timeKnown := s.Agreed() // without an agreed time the clock assigns no versions, so the writes fail later
	space := s.space(t.keyRange, t.level)
	var later, refused []*job
	var seen map[kv.RequestID]bool
	if len(t.jobs) > 1 {
		seen = make(map[kv.RequestID]bool, len(t.jobs))
	}
	for i, j := range t.jobs {
		if t.neededBytes >= maxBatchBytes {
			later = append(later, t.jobs[i:]...)
			break
		}
		// A sender that gets no response sends its request again. The second attempt must find out what the first has
		// done. Otherwise one could report a failed condition while the other takes effect (mutant.MessagesOverlap).
		if seen[j.Request] && !mutant.MessagesOverlap.On() {
			later = append(later, j)
			continue
		}
		if seen != nil && j.Request != (kv.RequestID{}) {
			seen[j.Request] = true
		}
		var err error
		if timeKnown {
			err = j.checkArrival(now)
		}
		if err == nil {
			err = t.writeOne(j, space)
		}
		if err == errNoRoom {
			later = append(later, t.jobs[i:]...)
			break
		}
		switch {
		case err == nil:
		case err == errLater:
			later = append(later, j)
		case errors.Is(err, kv.ErrCondition):
			j.refusal = err
			refused = append(refused, j)
		default:
			t.out.fail(j, err)
		}
	}
	if len(later) > 0 {
		t.postpone(later)
	}
	if len(refused) > 0 {
		t.whenConfirmed(refused[0], func(out *outbox, err error) { refuseAll(out, refused, err) })
	}
}

// errLater means that a job must wait for the next turn.
var errLater = errors.New("the job waits for the next turn")

// writeOne evaluates a write, and adds its record to the commit of its key. If the write's condition does not hold, the
// record that shows this is committed.
func (t *turn) writeOne(j *job, space *space) error {
	c, err := t.useLatest(j)
	if err != nil {
		return err
	}
	latest := c.latest()
	if c.chain != nil {
		// The records of a commit succeed or fail together, so a full store must treat them alike.
		differs := c.chain.reserve != usesReserve(j.Op) && space != nil
		if c.chain.duplicate || differs {
			return errLater
		}
	}
	if latest.Form != kv.Plain && j.needsCheckpoint(latest) {
		t.checkpoint(j.Key, j)
		return errLater
	}
	if space != nil {
		if err := space.check(j.Op, latest); err != nil {
			return err
		}
	}
	if j.past == nil && j.needsRecall(latest) { // there has been an election, or the write has been delayed
		t.yield()
		if err := t.server.recall([]*job{j})[0]; err != nil {
			return err
		}
	}
	w := write{job: j, turn: t}
	if !j.Conditional() && latest.History == "" && !t.server.recordsOverwrite(latest) {
		err = w.evaluatePlain(latest)
	} else {
		err = w.evaluate(latest)
	}
	if err != nil && c.chain == nil && w.deletesMissing(c, err) {
		if c.refused {
			return errLater
		}
		// The client gets its refusal once the tombstone has committed.
		j.refusal = err
		how := recordOptions{history: continueHistory, receipts: t.server.inheritReceipts(latest)}
		j.outcome, err = t.server.build(&w.record, &kv.Op{Kind: kv.OpDelete, Key: j.Key, Deadline: j.Deadline}, latest, how)
	}
	// A failed condition and the answer to a duplicate both reveal the latest record, just as a read does.
	reveals := w.duplicate || errors.Is(err, kv.ErrCondition)
	switch {
	case reveals && c.chain != nil:
		return errLater // that record may yet fail to commit
	case errors.Is(err, kv.ErrCondition):
		return t.checkRefusal(c, err)
	case err != nil:
		return err
	case c.refused:
		// The key must stay unchanged until the refusal has been confirmed. No replica gets this version.
		if !w.duplicate {
			t.server.replica.Requests().Forget(j.Request, w.record.Version)
		}
		return errLater
	}
	if c.chain == nil {
		c.chain = t.newCommit(answerWrites)
		c.chain.setLevel(t.level)
		c.chain.cells = append(c.chain.cells, c)
		c.chain.reserve, c.chain.duplicate = usesReserve(j.Op), w.duplicate
	}
	if mayBeGone := w.record.Tombstone || latest.Expires != 0; mayBeGone && !w.duplicate {
		c.chain.noteGone(latest, &w.record)
	}
	c.chain.extend(&w.record)
	c.chain.jobs = append(c.chain.jobs, j)
	return nil
}

// deletesMissing reports whether a write is a delete that was refused because its key is missing, and that must leave a
// tombstone nevertheless.
func (w *write) deletesMissing(c *cell, err error) bool {
	return w.Kind == kv.OpDelete && w.If == kv.IfPresent && !c.found() && errors.Is(err, kv.ErrCondition) &&
		w.server.keepsDeletes(w.Key)
}

// extend adds the next record of a key to its commit.
//
// A record that is overwritten in the same commit is needed only as evidence for retries. On a busy key, the next
// record has that evidence in its History, so most records are not sent. Replica.Remember reads the History instead,
// but servers that know only data format 7 do not.
func (c *commit) extend(next *kv.Record) {
	n := len(c.records)
	covered := n > 0 && c.omitted < kv.MaxOutcomes-2 && replica.BusyKey(&c.records[n-1]) && replica.BusyKey(next)
	if covered && c.turn.server.writesFormat8() {
		c.records[n-1] = *next
		c.omitted++
		return
	}
	c.records = append(c.records, *next)
	c.omitted = 0
}

// checkRefusal returns refusal, the error of a condition that does not hold for the record of a cell, once that record
// is committed. Otherwise the client could learn of a record that is later lost.
func (t *turn) checkRefusal(c *cell, refusal error) error {
	version := c.Version
	if c.Expires != 0 && !c.expired && t.server.replica.Clock.Passed(c.Expires) {
		c.committed = false // the value has expired since it was read, and the replicas must learn that
	}
	if err := t.commitCell(c, t.level); err != nil {
		return err
	}
	if c.Version != version {
		return errLater
	}
	c.refused = true
	return refusal
}

// answerWrites answers the writes of a commit. This is the only place where a single-key write succeeds.
func answerWrites(c *commit, out *outbox, err error) {
	for _, j := range c.jobs {
		if err != nil {
			out.fail(j, err)
			continue
		}
		if j.refusal != nil {
			refuseAll(out, []*job{j}, nil)
			continue
		}
		if j.paged && j.server.freePages(j.keyRange, c.acks, j.Key, j.replaced) {
			j.replaced = nil
		}
		o := &j.outcome
		out.succeed(j, kv.Result{
			Found: o.Existed, Number: o.Number, Version: o.Version, Expires: j.server.replica.Clock.Expiry(j.Op, o.Version),
			Acks: c.acks, Replaced: j.replaced, Fresh: !c.duplicate,
		})
		j.recycle()
	}
	if !c.early {
		c.turn.partDone(out)
	}
}

// refuseAll answers writes whose conditions did not hold. err is the outcome of the confirmation of their ballot.
func refuseAll(out *outbox, jobs []*job, err error) {
	for _, j := range jobs {
		if err != nil {
			out.fail(j, err)
			continue
		}
		recorded := j.recordRefusal()
		if !recorded {
			j.refusal = fmt.Errorf("%w: an earlier attempt of this request may still take effect", kv.ErrUnknown)
		}
		out.fail(j, j.refusal)
	}
}

// evaluate builds the record that replaces latest, and the outcome, for a conditional write or a key with a History. If
// the request has already taken effect, the outcome is the original one, and committing the record ensures that a
// quorum has synced that effect.
func (w *write) evaluate(latest *kv.Record) (err error) {
	s := w.server
	if mutant.HistoryForgotten.On() && latest.Version.Origin != s.replica.Clock.Origin {
		forgetful := *latest
		forgetful.History = ""
		latest = &forgetful
	}
	if w.duplicate, err = w.tookEffect(latest); err != nil || w.duplicate {
		w.record = *latest
		return err
	}
	how := recordOptions{history: keepHistory, receipts: s.inheritReceipts(latest)}
	if len(w.turn.jobs) > 1 {
		how.window = &w.turn.inline.histories
	}
	if w.own {
		how.history = briefHistory
	}
	if w.outcome, err = s.build(&w.record, w.Op, latest, how); err != nil {
		return err
	}
	// A record with blocks or pages always has a History, so every write that replaces one gets here.
	if latest.Frees(&w.record) {
		w.replaced = latest.Value
		_, w.paged = latest.Pages()
	}
	if w.Request != (kv.RequestID{}) {
		s.replica.Requests().Add(w.Request, w.record.Version)
	}
	return nil
}

// evaluatePlain is evaluate for a plain write of a key without a History. A duplicate repeats the write under the
// version of its earlier attempt.
func (w *write) evaluatePlain(latest *kv.Record) error {
	s := w.server
	w.record = kv.Record{Place: w.place, Key: w.Key, Tombstone: w.Kind == kv.OpDelete, Request: w.Request}
	if !w.record.Tombstone {
		w.record.Value = w.Value
		w.record.Flags = w.Flags
		w.record.Form = w.Form
	}
	began := s.Turn(w.place)
	v, known, err := w.earlierVersion(latest)
	if err != nil {
		return err
	}
	if known && s.overdue(w.Deadline) {
		// The earlier attempt may not have been stored anywhere, so repeating it could apply the write after its
		// deadline.
		return fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrOverdue)
	}
	if !known {
		if err := s.checkRecordSize(&w.record, latest, 0); err != nil {
			return err
		}
		if v, err = s.nextVersion(latest.Version, w.Deadline); err != nil {
			return err
		}
		if w.Request != (kv.RequestID{}) && !mutant.RetryAnew.On() {
			// The request table may hold a version that an earlier owner assigned, but that no record has. The write
			// then reuses that version.
			v, known = s.replica.Requests().Claim(w.Request, v)
		}
	}
	w.duplicate = known
	w.record.Version = v
	w.record.Expires = s.replica.Clock.Expiry(w.Op, v)
	w.outcome = kv.Outcome{Version: v, Existed: latest.Exists() && (latest.Expires == 0 || !s.replica.Lapsed(*latest).Tombstone)}
	if known && latest.Version.Newer(v) && w.cached() {
		// If the old record were sent again, it could reach a replica after the tombstone that replaced it was purged.
		w.record = *latest
	}
	if !known {
		s.noteReplaced(latest, v)
	}
	if !known && began != 0 {
		s.Gave(began, &w.record, kv.NoteGiven, kv.Version{})
	}
	return nil
}
