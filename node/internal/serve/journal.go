package serve

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
)

// A transaction atomically changes several keys that have the same hash tag. Elections and repair copy one record at a
// time, so only a single record can be atomic. A transaction therefore takes these steps, each in a turn of its own:
//
//  1. The owner commits the journal, a record with the same tag that holds the new records of all keys.
//  2. It commits the keys, and then answers the clients. An acknowledged write is therefore in the stores under its own
//     key, where scans, watches and backups find it. journal_reply.go makes an exception for large transactions.
//  3. It deletes the journal.
//
// The transaction takes effect when a quorum has the journal (mutant.Unjournaled). If the owner fails after that, the
// next owner finds the journal and completes it before any other operation on the tag (journal_recover.go). Near reads
// cannot see a partial result either, because a replica does not vote on a tag's keys while it has that tag's journal.
//
// On a busy tag, the steps overlap. The turn that writes the keys also runs the next programs, and its commit replaces
// the journal with theirs. Each batch then completes one turn, and step 3 is needed only at the end.

// journalState is the state of a turn that commits through the journal.
type journalState struct {
	request kv.RequestID // the requests of the keys' records are derived from it; may be zero
	records []kv.Record  // the new records of the keys
	bytes   int          // the size of the journal
	written kv.Version   // the version of the journal's record, or that of the key in commitKey
	format8 bool         // the journal has format 8
	neutral bool         // the result of addsNothing
	sorted  []*cell      // the changed cells in ring order; nil unless there are very many
	carried *turn        // the previous turn, if this turn's commit writes its keys

	overtaken bool // the journal belongs to a cache, and may use the reserve; see overtakenInCache
}

// maxOverlapBytes is the size of the largest journal whose keys are written together with the next journal.
const maxOverlapBytes = 256 << 10

// openJournal reads the tag's journal record into t.journal. It first recovers a journal that an
// earlier owner or a failed turn has left, because that journal's keys may be partly written (mutant.JournalMissed).
func (t *turn) openJournal() error {
	q := t.queue
	finished := q.finished
	q.finished = kv.Version{}
	err := t.loadJournal()
	if p := t.previous; p != nil && (err != nil || t.journal == nil || p.keyRange.Ballot != t.keyRange.Ballot) {
		t.previous = nil
		p.keysWritten(t.out, cmp.Or(err, error(owner.ErrElecting)))
		t.endNow(p)
	}
	switch {
	case err != nil || t.journal == nil || !t.journal.Exists() || t.previous != nil:
		return err
	case t.journal.Version == finished || mutant.JournalMissed.On():
		q.finished = t.journal.Version
		return nil
	}
	t.yield()
	return t.recoverJournal()
}

// loadJournal sets t.journal to the committed record of the journal. A tombstone must be committed too. Otherwise an
// aborted journal could return after a failover, and be applied over later writes.
func (t *turn) loadJournal() error {
	s, q := t.server, t.queue
	if t.keyRange == nil { // the turn has no jobs
		t.keyRange = s.owner.Owning(q.place, &kv.Op{Kind: kv.OpPut})
	}
	switch {
	case t.keyRange == nil:
		return owner.ErrElecting
	case !t.keyRange.Arc.Contains(q.place) && !divided(t.keyRange, q.place):
		// A virtual node lies among the keys of the tag, which has a probability of one in billions.
		if s.replica.Journaled(q.key) {
			return owner.ErrElecting
		}
		return nil
	}
	journal := new(cell)
	if err := t.load(journal, q.place, q.key); err != nil {
		return err
	}
	if journal.Exists() || t.level != kv.LevelOne {
		if err := t.commitCell(journal, kv.LevelQuorum); err != nil {
			return err
		}
	}
	t.journal = journal
	return nil
}

// mustFinishJournal reports whether the turn's jobs must wait until the tag's journal has been applied and deleted.
//
// While a journal exists, a key of the tag may change only through the next journal. Otherwise a later owner could
// replay the old journal over a newer delete, once the tombstone has been purged (mutant.JournalBypassed).
func (t *turn) mustFinishJournal() bool {
	s, q := t.server, t.queue
	if t.previous == nil && q.finished.IsZero() {
		q.stalled = false
		return false
	}
	if len(t.jobs) == 0 || (t.previous == nil && mutant.JournalBypassed.On()) {
		return false
	}
	if q.stalled || t.journal.Flags != redo.JournalFlags || !s.writesFormat8() {
		return true
	}
	switch kind := t.jobs[0].kind; {
	case t.previous == nil:
		// The reads that wait for a checkpoint look in the store, so the checkpoint must not go through the journal.
		return kind == singleWrite || kind == checkpointing || kind == replaying
	case kind != program || t.previous.jobs[0].kind != program || t.previous.bytes > maxOverlapBytes:
		return true
	}
	// A full store may reject the keys. As long as nothing builds on the journal, the owner can then abort it.
	return s.replica.Store.Writable() != nil || s.full.Count.Load() > 0
}

// commitJournal builds the records of the keys that the turn has changed, and creates the commit of their journal.
func (t *turn) commitJournal(receipts kv.Receipts) error {
	s := t.server
	t.format8 = s.writesFormat8()
	if !t.format8 && t.request == (kv.RequestID{}) {
		t.request = s.newRequest()
	}
	if err := t.enter(); err != nil {
		return err
	}
	if err := t.buildRecords(); err != nil {
		return err
	}
	value, err := t.encodeJournal()
	if err != nil {
		return err
	}
	t.bytes = len(value)
	put := kv.Op{Kind: kv.OpPut, Key: t.queue.key, Value: value, Shrinks: t.shrinks(), Deadline: t.deadline()}
	if t.format8 {
		put.Flags = redo.JournalFlags
	}
	t.neutral = put.Shrinks && t.addsNothing()
	if err := s.space(t.keyRange, kv.LevelQuorum).checkJournal(&put, t); err != nil {
		return err
	}
	large := len(value) > min(kv.MaxTxnBytes(s.Config.MaxValueBytes), maxStepBytes) || len(t.records) > maxStepRecords
	if t.format8 && large {
		return t.commitStaged(value, receipts)
	}
	if mutant.Unjournaled.On() {
		put.Value = encodeRecords(nil, nil)
		put.Flags = redo.JournalFlags
	}
	var journal kv.Record
	if _, err := s.build(&journal, &put, &t.journal.Record, recordOptions{history: briefHistory, receipts: receipts}); err != nil {
		return err
	}
	t.written = journal.Version
	t.queue.finished = kv.Version{}
	t.queue.stalled = t.queue.stalled || len(t.cells) == 1 // one key needs no journal, so let the tag get rid of it
	c := t.newCommit(journalCommitted)
	c.reserve, c.neutral = put.Shrinks || t.overtaken, t.neutral
	c.cells = append(c.cells, t.journal)
	if t.previous != nil {
		t.carryPrevious(c)
	}
	c.records = append(c.records, journal)
	return nil
}

// buildRecords sets t.records, and the field next of the cells that the turn has changed.
func (t *turn) buildRecords() error {
	s := t.server
	changed := make([]int, 0, 64)
	for i, c := range t.cells {
		if c.write != nil {
			changed = append(changed, i)
		}
	}
	if len(changed) > maxStepRecords {
		// In ring order, each commit of commitKeys touches only a small part of a store. The versions get that order
		// too, so that the store only appends to its time index.
		t.sorted = sortCells(t.cells, changed)
	}
	t.records = make([]kv.Record, 0, len(changed))
	for _, i := range changed {
		c := t.cells[i]
		op, history := *c.write, continueHistory
		if t.jobs[0].kind != transaction {
			op = c.rewrite()
		} else if op.Conditional() {
			history = keepHistory // see write.overwritten
		}
		if t.request != (kv.RequestID{}) {
			op.Request = partOf(t.request, i)
		}
		t.records = t.records[:len(t.records)+1]
		c.next = &t.records[len(t.records)-1]
		how := recordOptions{history: history, receipts: s.inheritReceipts(&c.Record), version: c.version, droppedBytes: c.droppedBytes}
		if _, err := s.build(c.next, &op, &c.Record, how); err != nil {
			t.records = nil
			return fmt.Errorf("%q: %w", c.Key, err)
		}
	}
	return nil
}

// partOf derives the request ID of part i of a transaction from the transaction's request ID.
func partOf(r kv.RequestID, i int) kv.RequestID {
	binary.BigEndian.PutUint32(r[12:], binary.BigEndian.Uint32(r[12:])+uint32(i)+1)
	return r
}

// encodeJournal returns the value of the turn's journal.
//
// The journal replaces that of the previous turn in the same commit that writes that turn's keys. An election may keep
// the new journal and lose those keys, so the new journal must hold their records too (mutant.OverlapForgets).
func (t *turn) encodeJournal() ([]byte, error) {
	if !t.format8 {
		return t.encodeFormat7()
	}
	var earlier []kv.Record
	if t.previous != nil && !mutant.OverlapForgets.On() {
		earlier = t.previous.records
	}
	superseded := func(r *kv.Record) bool { return t.changed(r.Key) }
	value := encodeRecords(superseded, earlier, t.records)
	if len(value) > maxJournalBytes {
		return nil, fmt.Errorf("%w: the transaction's keys and values total %d bytes, but the limit is %d", kv.ErrInvalid, len(value), maxJournalBytes)
	}
	return value, nil
}

// carryPrevious adds the keys of the previous turn to a commit of this turn, whose programs have read them.
func (t *turn) carryPrevious(c *commit) {
	t.carried, t.previous = t.previous, nil
	t.carried.addKeys(c, t.carried.cells)
	c.uncertain = true
	c.reserve = c.reserve || len(t.records) == 0
}

// addKeys adds the records of the given cells to a commit, as far as the turn has changed them.
func (t *turn) addKeys(c *commit, cells []*cell) {
	from := len(c.records)
	c.records = slices.Grow(c.records, min(len(cells), len(t.records))+1)
	for _, key := range cells {
		if key.next != nil {
			c.records = append(c.records, *key.next)
			c.cells = append(c.cells, key)
			c.noteGone(&key.Record, key.next)
		}
	}
	// The requests enter the request table only now. An entry there proves that the journal has committed; see
	// doneBefore.
	t.server.replica.Remember(c.records[from:])
}

// journalCommitted handles the outcome of the commit from commitJournal.
func journalCommitted(c *commit, out *outbox, err error) {
	t := c.turn
	if t.carried != nil {
		t.carried.keysWritten(out, err)
		t.carried = nil
		t.queue.finished = kv.Version{} // that turn's journal has been replaced
	}
	if err == nil {
		t.queue.unwritten = t
	} else {
		t.reply(out, err)
	}
	t.partDone(out)
}

// finishJournal creates the commit for the next step of the tag's journal, unless the turn's programs have done that.
func (t *turn) finishJournal() {
	q := t.queue
	if p := t.previous; p != nil {
		t.previous = nil
		if len(p.records) == 0 { // the journal holds only receipts
			p.keysWritten(t.out, nil)
			return
		}
		c := t.newCommit(func(_ *commit, out *outbox, err error) {
			if !p.ended && errors.Is(err, kv.ErrStoreFull) && !errors.Is(err, kv.ErrUnknown) {
				p.reply(out, t.abort(p, err))
			} else {
				p.keysWritten(out, err)
			}
			t.partDone(out)
		})
		p.addKeys(c, p.cells)
		c.uncertain = p.ended
		c.reserve = p.ended || p.shrinks()
		return
	}
	if q.finished.IsZero() {
		return
	}
	// If the deletion fails, the next operation on the tag finds the journal and applies it again.
	q.finished = kv.Version{}
	tombstone, err := t.nextJournal(nil, t.server.inheritReceipts(&t.journal.Record))
	if err != nil {
		return
	}
	c := t.newCommit(func(_ *commit, out *outbox, _ error) { t.partDone(out) })
	c.records = append(c.records, tombstone)
	c.reserve = true
}

// keysWritten answers the jobs of a turn whose journal has committed. err is the outcome of the commit of its keys.
// After a failure, the journal remains and will be applied later.
func (t *turn) keysWritten(out *outbox, err error) {
	if err != nil {
		t.reply(out, fmt.Errorf("%w: %w", kv.ErrUnknown, err))
		return
	}
	t.queue.finished = t.written
	t.leaveAfterJournal()
	t.server.noteLogs(t.records)
	t.reply(out, nil)
}

// abort deletes the journal of the turn p, none of whose keys is in any store, and returns the error for that turn's
// jobs. Otherwise the journal would block its tag until the stores had space again.
//
// The tombstone gets the previous receipts back. Otherwise a retry would be answered as if its program had been applied
// (mutant.AbortKeepsReceipts).
func (t *turn) abort(p *turn, cause error) error {
	receipts := p.journal.Receipts
	if mutant.AbortKeepsReceipts.On() {
		receipts = t.journal.Receipts
	}
	if err := t.revokeJournal(func() error { return t.setJournal(nil, receipts) }); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrUnknown, cause)
	}
	return cause
}

// nextJournal returns a record that replaces the journal's. The value has format 8, and is nil for a tombstone.
func (t *turn) nextJournal(value []byte, receipts kv.Receipts) (next kv.Record, err error) {
	op := kv.Op{Kind: kv.OpDelete, Key: t.queue.key}
	if value != nil {
		op = kv.Op{Kind: kv.OpPut, Key: t.queue.key, Value: value, Flags: redo.JournalFlags}
	}
	_, err = t.server.build(&next, &op, &t.journal.Record, recordOptions{history: briefHistory, receipts: receipts})
	return next, err
}

// setJournal commits the result of nextJournal, and waits for the outcome. The record may use the reserve of a full
// store, because the tag is blocked until it has committed.
func (t *turn) setJournal(value []byte, receipts kv.Receipts) error {
	_, err := t.replaceJournal(value, receipts)
	return err
}

// replaceJournal is like setJournal, and also returns the commit if that has succeeded.
func (t *turn) replaceJournal(value []byte, receipts kv.Receipts) (*commit, error) {
	next, err := t.nextJournal(value, receipts)
	if err != nil {
		return nil, err
	}
	var sent *commit
	err = t.commitNow(func(c *commit) {
		sent = c
		c.records = append(c.records, next)
		c.reserve, c.neutral = true, t.atomicChange != nil && t.neutral
	})
	if err != nil {
		return nil, err
	}
	t.journal = &cell{Record: next, committed: true}
	return sent, nil
}
