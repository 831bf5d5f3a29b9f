package serve

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// A program takes effect at most once, and a retry gets the original reply, because the record that commits a turn also
// holds a receipt for each of its programs. That record is the program's key (Op.Key) if the turn has used no other,
// and otherwise the tag's journal. A receipt therefore exists exactly if the program's writes do, whatever elections,
// repairs and restarts have happened since.

const (
	// maxInlineReply is the largest reply that a receipt holds itself. Receipts are written again with every turn until
	// they are dropped, and the last ones stay in an idle key.
	maxInlineReply = 4 << 10
	// tinyReply is about the size of a reference to a blob.
	tinyReply = 24
)

var errForgotten = fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)

// receiptRetention is how long the receipts of a silent sender are kept. It exceeds the age of the oldest retry that is
// accepted, by enough to cover the time in flight and the skew between the clocks of two owners.
func (s *Server) receiptRetention() time.Duration {
	return 2*replica.RequestMemory + 2*s.Config.MaxClockAhead
}

// receiptClock returns the time in the format of receipts, and the time before which receipts may be dropped.
func (s *Server) receiptClock() (now, cutoff int64) {
	now = int64(s.replica.Clock.Wall() >> 16)
	return now, now - s.receiptRetention().Milliseconds()
}

// nextReceipts returns the receipts of a write that replaces latest.
func (w *write) nextReceipts(latest *kv.Record) kv.Receipts {
	if w.by != nil && w.by.setsReceipts {
		return w.by.receipts
	}
	if latest.Receipts == "" || mutant.ReceiptsDropped.On() {
		return ""
	}
	if _, cutoff := w.server.receiptClock(); lastReceipt(latest.Receipts) < cutoff {
		return ""
	}
	return latest.Receipts
}

// deduplicate answers the programs that must not run, because they have run before or may have.
func (t *turn) deduplicate(out *replies) error {
	var seen map[kv.RequestID]bool
	if len(t.jobs) > 1 {
		seen = make(map[kv.RequestID]bool, len(t.jobs))
	}
	fresh := t.jobs[:0]
	defer func() { t.jobs = fresh }()
	for i, j := range t.jobs {
		if j.Floor == 0 {
			fresh = append(fresh, j)
			continue
		}
		if seen[j.Request] && !mutant.MessagesOverlap.On() { // the next turn finds the receipt of the other attempt
			t.queue.putBack(t.jobs[i:])
			return nil
		}
		r, found, err := t.findReceipt(j)
		if err != nil {
			fresh = append(fresh, t.jobs[i:]...)
			return err
		}
		if found {
			t.replyAgain(out, j, r)
			continue
		}
		_, answered := t.server.replica.Requests().Find(j.Request)
		tooOld := j.Retry && (j.Age == 0 || j.age() >= replica.RequestMemory || t.server.tooLate(j.age()))
		switch {
		case tooOld:
			out.fail(j, errForgotten)
		case answered && !j.Retry: // a duplicate, whose sender has been told that the program had no effect
			out.fail(j, fmt.Errorf("%w: the request has been answered already", kv.ErrUnknown))
		default:
			fresh = append(fresh, j)
			if seen != nil {
				seen[j.Request] = true
			}
		}
	}
	return nil
}

// findReceipt looks for a program's receipt in both records that could hold it.
func (t *turn) findReceipt(j *job) (r receipt, found bool, err error) {
	own, err := t.use(j.Key)
	if err != nil {
		return r, false, err
	}
	for _, c := range []*cell{own, t.journal} {
		if c == nil {
			continue
		}
		if c.table == nil {
			if c.table, err = decodeReceipts(c.receipts); err != nil {
				return r, false, err
			}
		}
		if r, found = c.table.find(j.Request); found {
			break
		}
	}
	return r, found && !mutant.ReceiptsIgnored.On(), nil
}

// replyAgain answers a program from its receipt. The record is committed, so the reply needs no further confirmation.
func (t *turn) replyAgain(out *replies, j *job, r receipt) {
	reply := []byte(r.reply)
	var err error
	if r.lost {
		err = errForgotten
	} else if r.blob.size > 0 {
		reply, err = t.readBlob(r.blob, r.offset, r.length)
	}
	if err != nil {
		out.fail(j, err)
		return
	}
	out.succeed(j, reply, t.server.Need(kv.LevelQuorum, t.server.Config.WriteQuorum, len(t.keyRange.Group)), false)
}

// needsReceipt reports whether the program with that index gets a receipt. A retry gets one even if it has changed
// nothing: its first attempt may still be in flight, and must not pop an element after the client has been told that
// there was none.
func (t *turn) needsReceipt(i int) bool {
	j := t.jobs[i]
	if j.Floor == 0 {
		return false
	}
	return t.batch.Replies[i].Wrote || (j.Retry && !mutant.RetryUnrecorded.On())
}

// addReceipts computes the receipts of the record that commits the turn, and stores the large replies.
func (t *turn) addReceipts(c *cell) (err error) {
	table := c.table
	if table == nil {
		if table, err = decodeReceipts(c.receipts); err != nil {
			return err
		}
	}
	before := table.blobs()
	now, cutoff := t.server.receiptClock()
	table.dropSilent(cutoff)
	for _, j := range t.jobs {
		table.raiseFloor(j.Request, j.Floor)
	}
	room := kv.MaxReceiptsBytes/2 - table.replyBytes()
	inline := make([]bool, len(t.jobs))
	var large []byte
	for i, r := range t.batch.Replies {
		switch n := len(r.Value); {
		case !t.needsReceipt(i):
		case n <= tinyReply || n <= min(maxInlineReply, room):
			inline[i], room = true, room-n
		default:
			large = append(large, r.Value...)
		}
	}
	if len(large) > 0 {
		if err := t.writeBlob(large); err != nil {
			return err
		}
	}
	offset := 0
	for i, j := range t.jobs {
		if reply := t.batch.Replies[i].Value; inline[i] {
			table.add(j.Request, j.Floor, now, receipt{reply: string(reply)})
		} else if t.needsReceipt(i) {
			table.add(j.Request, j.Floor, now, receipt{blob: t.blob, offset: offset, length: len(reply)})
			offset += len(reply)
		}
	}
	t.by.receipts, err = table.encodeWithin(kv.MaxReceiptsBytes)
	t.by.setsReceipts = true
	t.unused = table.without(before)
	return err
}
