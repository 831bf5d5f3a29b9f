package serve

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A journal that is too large for one record, or has too many keys for one commit, is staged in segments, which are
// records beside the journal's. The owner commits these steps one after the other, each in as many batches as it needs:
//
//  1. The journal's record says that the segments are to be discarded. Any owner can then clean up after a failure.
//  2. The segments.
//  3. The journal's record says that the segments are to be applied. This commits the transaction.
//  4. The keys. journal_reply.go decides how many of them must commit before the clients are answered.
//  5. The journal's record says again that the segments are to be discarded.
//  6. The tombstones of the segments, and then that of the journal.
//
// Other tags are served in the meantime.

const (
	maxSegmentBytes = 1 << 20
	// The limits of one commit of steps 2, 4 and 6.
	maxStepBytes   = 2 << 20
	maxStepRecords = 4096
)

// segmentKey returns the key of a segment of a journal.
func segmentKey(journal []byte, i int) []byte {
	return binary.BigEndian.AppendUint32(slices.Clip(journal), uint32(i))
}

// commitStaged commits the turn through a staged journal, and answers its jobs. It returns an error only if the jobs
// have had no effect and have not been answered.
func (t *turn) commitStaged(journal []byte, receipts kv.Receipts) error {
	if err := t.checkStaged(len(journal)); err != nil {
		return err
	}
	t.yield()
	claim := t.claimDisk(len(journal))
	defer claim.release()
	if err := claim.check(); err != nil {
		return err
	}
	if t.previous != nil {
		if err := t.writePrevious(); err != nil {
			return err
		}
	}
	t.queue.finished = kv.Version{}
	before := t.journal.Receipts
	segments := slices.Collect(slices.Chunk(journal, min(maxSegmentBytes, t.server.Config.MaxValueBytes)))
	for i := range segments { // A segment that can be neither written nor deleted would block the whole tag.
		if err := t.reach(ring.BySlot.Of(segmentKey(t.queue.key, i))); err != nil {
			return err
		}
	}
	announcement, err := t.stage(segments, before)
	if err == nil {
		err = claim.staged()
	}
	if err == nil && t.server.overdue(t.deadline()) {
		err = kv.ErrOverdue
	}
	if err != nil {
		_ = t.discardAfterFailure(len(segments), before) // otherwise the next operation on the tag does it
		return withoutEffect(err)
	}
	if !mutant.StagedUncommitted.On() {
		if err := t.setJournal(encodeSegments(journalStaged, len(segments)), receipts); err != nil {
			t.reply(t.out, err)
			return nil
		}
	}
	urgent, rest := t.divideKeys()
	err = t.commitKeys(t, urgent, false)
	if errors.Is(err, kv.ErrStoreFull) && !errors.Is(err, kv.ErrUnknown) { // no key has changed
		aborted := t.revokeJournal(func() error { return t.discard(len(segments), before) })
		if aborted == nil {
			return err
		}
	}
	if err != nil {
		t.keysWritten(t.out, err)
		return nil
	}
	if err := t.replyAndCommit(rest, announcement); err != nil {
		t.server.finishLater(t.queue.key)
		return nil
	}
	_ = t.discard(len(segments), receipts) // otherwise the next operation on the tag does it
	return nil
}

// writePrevious commits the keys of the previous turn, on which this turn's programs have built, and answers its jobs.
func (t *turn) writePrevious() error {
	p := t.previous
	t.previous = nil
	err := t.commitKeys(p, p.changedCells(), true)
	p.keysWritten(t.out, err)
	t.out.flush()
	return withoutEffect(err)
}

// stage commits the segments of a journal, which takes steps 1 and 2. It returns the commit of step 1.
func (t *turn) stage(segments [][]byte, receipts kv.Receipts) (announcement *commit, err error) {
	if announcement, err = t.replaceJournal(encodeSegments(journalDiscarded, len(segments)), receipts); err != nil {
		return nil, err
	}
	ops := make([]kv.Op, len(segments))
	for i, segment := range segments {
		ops[i] = kv.Op{Kind: kv.OpPut, Key: segmentKey(t.queue.key, i), Value: segment, Flags: redo.JournalFlags}
	}
	return announcement, t.writeSegments(ops, t.shrinks() || t.overtaken)
}

// discardAfterFailure is like discard, but does nothing if the store has another journal than the turn knows of.
func (t *turn) discardAfterFailure(segments int, receipts kv.Receipts) error {
	stored, err := t.server.replica.ReadBy(t.keyRange.Ballot, t.queue.place, t.queue.key)
	if err != nil || stored.Version != t.journal.Version {
		return err
	}
	return t.discard(segments, receipts)
}

// discard deletes the segments of the tag's journal and then the journal, which takes steps 5 and 6.
func (t *turn) discard(segments int, receipts kv.Receipts) error {
	if segments > 0 {
		if err := t.setJournal(encodeSegments(journalDiscarded, segments), receipts); err != nil {
			return err
		}
		ops := make([]kv.Op, segments)
		for i := range ops {
			ops[i] = kv.Op{Kind: kv.OpDelete, Key: segmentKey(t.queue.key, i)}
		}
		if err := t.writeSegments(ops, true); err != nil {
			return err
		}
	}
	return t.setJournal(nil, receipts)
}

// writeSegments commits puts or deletes of segments.
func (t *turn) writeSegments(ops []kv.Op, reserve bool) error {
	s := t.server
	records := make([]kv.Record, len(ops))
	for i := range ops {
		place := ring.BySlot.Of(ops[i].Key)
		if err := t.reach(place); err != nil {
			return err
		}
		version, err := s.replica.Store.VersionAt(place, ops[i].Key)
		if err != nil {
			return err
		}
		latest := kv.Record{Place: place, Key: ops[i].Key, Version: version}
		if _, err := s.build(&records[i], &ops[i], &latest, recordOptions{history: continueHistory}); err != nil {
			return err
		}
	}
	return t.commitRecords(records, func(c *commit) { c.reserve = reserve })
}

var errSegmentGivenUp = errors.New("a forced election has given up a segment of the journal")

// readSegments returns the journal that the segments hold.
func (t *turn) readSegments(segments int) (journal []byte, err error) {
	for i := range segments {
		var c cell
		key := segmentKey(t.queue.key, i)
		if err := t.load(&c, ring.BySlot.Of(key), key); err != nil {
			return nil, err
		}
		if !c.Exists() && t.server.replica.Promises.At(c.Place).Lineage.Forced != 0 {
			return nil, errSegmentGivenUp
		}
		if !c.Exists() {
			return nil, fmt.Errorf("%w: segment %d of the journal of a transaction is missing", kv.ErrCorrupt, i)
		}
		journal = append(journal, c.Value...)
	}
	return journal, nil
}

// changedCells returns the cells of the keys in the turn's journal.
func (t *turn) changedCells() []*cell {
	if t.sorted != nil {
		return t.sorted
	}
	return slices.DeleteFunc(slices.Clone(t.cells), func(c *cell) bool { return c.next == nil })
}

// commitKeys commits changed keys of the turn p, whose journal has committed. Unless final is true, a full store can
// make it fail without ErrUnknown, and no key has then changed.
func (t *turn) commitKeys(p *turn, cells []*cell, final bool) (err error) {
	for len(cells) > 0 && err == nil {
		cells, err = t.commitSomeKeys(p, cells, final)
		final = true
	}
	return err
}

// commitSomeKeys is like commitKeys, but takes only as many keys as fit in one commit, and returns the others.
func (t *turn) commitSomeKeys(p *turn, cells []*cell, final bool) (rest []*cell, err error) {
	n := stepLength(len(cells), func(i int) int { return cells[i].next.Size() })
	return cells[n:], t.commitNow(func(c *commit) {
		p.addKeys(c, cells[:n])
		c.uncertain = final
		c.reserve = final || p.shrinks()
	})
}

// sortCells sorts indexes of the cells of one hash tag by ring position, and returns those cells. The order serves only
// speed, so a few positions may stay out of order.
func sortCells(cells []*cell, indexes []int) []*cell {
	// Plain numbers sort several times faster than anything that needs a comparison function.
	keys := make([]uint64, len(indexes))
	for n, i := range indexes {
		keys[n] = uint64(binary.BigEndian.Uint32(cells[i].Place[env.TagBytes:]))<<32 | uint64(i)
	}
	slices.Sort(keys)
	sorted := make([]*cell, len(keys))
	for n, key := range keys {
		indexes[n] = int(uint32(key))
		sorted[n] = cells[indexes[n]]
	}
	return sorted
}

// commitRecords commits records in steps of limited size. It calls prepare for each commit, which has its records.
func (t *turn) commitRecords(records []kv.Record, prepare func(c *commit)) error {
	for len(records) > 0 {
		n := stepLength(len(records), func(i int) int { return records[i].Size() })
		err := t.commitNow(func(c *commit) {
			c.records = records[:n:n]
			prepare(c)
		})
		if err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// stepLength returns how many of n records the next commit takes.
func stepLength(n int, size func(i int) int) (length int) {
	for bytes := 0; length < min(n, maxStepRecords) && bytes < maxStepBytes; length++ {
		bytes += size(length)
	}
	return length
}
