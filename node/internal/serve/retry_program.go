package serve

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// A program takes effect at most once, and a retry gets the original reply. The reason is that the record that commits
// a turn also holds a receipt for each of the turn's programs, with the program's request ID and its reply. That record
// is the program's key (Op.Key) if the turn has used no other key, and otherwise the tag's journal. Elections, repairs
// and restarts keep or discard whole records, so a receipt exists exactly if the program's writes do.
//
// Suppose that the owner fails while it commits an LPOP, and that the sender retries at the next owner:
//
//   - If the election has kept the record, the new owner finds the receipt in it and returns the same element. Running
//     the program again would pop a second element (mutant.ReceiptsIgnored). Later writes of the key inherit the
//     receipts, so they cannot hide the first attempt (mutant.ReceiptsDropped).
//   - If the election has discarded the record, both the pop and its receipt are gone. No client has seen either,
//     because the record was never committed, and the old ballot can no longer commit it. The program runs, and pops
//     once.
//   - If the first attempt was only delayed and arrives after the retry, it finds the retry's receipt.
//
// The same reasoning applies if the owner survives but its commit has an unknown outcome. The next turn reads the key
// with a gathered read, which commits the record in the owner's store before the turn looks at its receipts.
//
// Receipts are dropped in two ways, and neither lets a program run again. Each program carries its sender's floor, the
// lowest request number that the sender still waits for. The owner drops the receipts below the floor, and rejects late
// attempts with those numbers (mutant.FloorIgnored). The receipts of an idle sender are dropped after receiptRetention,
// and by then every retry is rejected because of its age.

const (
	// maxInlineReply is the largest reply that is stored in the receipt itself. Larger replies go to a blob, because
	// every turn rewrites all receipts of the record, and the last receipts remain in an idle key.
	maxInlineReply = 4 << 10
	// tinyReply is about the size of a reference to a blob, so a reply up to this size is always stored inline.
	tinyReply = 24
)

// errForgotten reports that a request may have been applied, and that no further retry can find out.
var errForgotten = fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)

// receiptRetention is how long the receipts of an idle sender are kept. It exceeds the age of the oldest retry that is
// accepted, by enough to cover the time in flight and the skew between the clocks of two owners.
func (s *Server) receiptRetention() time.Duration {
	return 2*replica.RequestMemory + 2*s.Config.MaxClockAhead
}

// receiptClock returns the current time and the time before which receipts may be dropped, both in Unix milliseconds.
func (s *Server) receiptClock() (now, cutoff int64) {
	now = int64(s.replica.Clock.Wall() >> 16)
	return now, now - s.receiptRetention().Milliseconds()
}

// inheritReceipts returns the receipts for a record that replaces latest and does not commit programs. They are those
// of latest, unless all of them are older than receiptRetention.
func (s *Server) inheritReceipts(latest *kv.Record) kv.Receipts {
	if latest.Receipts == "" || mutant.ReceiptsDropped.On() {
		return ""
	}
	if _, cutoff := s.receiptClock(); lastReceipt(latest.Receipts) < cutoff {
		return ""
	}
	return latest.Receipts
}

// deduplicate answers the programs that have run before, or may have, and removes them from the turn. Only the programs
// that certainly have not taken effect remain in t.jobs.
func (t *turn) deduplicate() error {
	fresh := t.jobs[:0]
	defer func() { t.jobs = fresh }()
	for i, j := range t.jobs {
		if j.Floor == 0 { // a read-only program can safely run again
			fresh = append(fresh, j)
			continue
		}
		sameRequest := func(other *job) bool { return other.Request == j.Request && other.Floor != 0 }
		if slices.ContainsFunc(fresh, sameRequest) && !mutant.MessagesOverlap.On() {
			// Another attempt of this request is already part of the turn, and has no receipt yet. This attempt waits
			// for the next turn, which will find the receipt (mutant.MessagesOverlap).
			t.queue.putBack(t.jobs[i:])
			return nil
		}
		r, found, err := t.findReceipt(j)
		if err != nil {
			fresh = append(fresh, t.jobs[i:]...)
			return err
		}
		if t.previous != nil && (found || slices.ContainsFunc(t.previous.jobs, sameRequest)) {
			// The replies of the previous turn must wait for its keys, and the receipt may be that turn's. A program
			// that has changed nothing has no receipt, and enters the request table only with its reply.
			t.queue.stalled = true
			t.queue.putBack(t.jobs[i:])
			return nil
		}
		if found {
			t.replyAgain(j, r)
			continue
		}
		_, answered := t.server.replica.Requests().Find(j.Request)
		// The absence of a receipt proves nothing if the retry is so old that the receipt may have been dropped.
		tooOld := j.Retry && (j.Age == 0 || j.age() >= replica.RequestMemory || t.server.tooLate(j.age()))
		switch {
		case tooOld:
			t.out.fail(j, errForgotten)
		case answered && !j.Retry:
			// The network has duplicated the request, and the sender has already been told that it had no effect.
			t.out.fail(j, fmt.Errorf("%w: the request has been answered already", kv.ErrUnknown))
		default:
			if err := t.checkPurged(j); err != nil {
				t.out.fail(j, err)
				continue
			}
			fresh = append(fresh, j)
		}
	}
	return nil
}

// findReceipt looks for a program's receipt in both records that could hold it: the program's key and the tag's
// journal.
func (t *turn) findReceipt(j *job) (r receipt, found bool, err error) {
	own, err := t.openAt(j.place, j.Key)
	if err != nil {
		return r, false, err
	}
	t.spareValue(own) // the Runner may never get the key
	for _, c := range []*cell{own, t.journal} {
		if c == nil {
			continue
		}
		if c.table == nil {
			if c.table, err = decodeReceipts(c.Receipts); err != nil {
				return r, false, err
			}
		}
		if r, found = c.table.find(j.Request); found {
			break
		}
	}
	return r, found && !mutant.ReceiptsIgnored.On(), nil
}

// replyAgain answers a program from its receipt. The receipt comes from a committed record, so the reply stays correct
// even if this server is no longer the owner, and needs no confirmation.
func (t *turn) replyAgain(j *job, r receipt) {
	reply := []byte(r.reply)
	var err error
	if r.lost {
		err = errForgotten
	} else if r.blob.size > 0 {
		reply, err = t.readBlob(r.blob, r.offset, r.length)
	}
	if err != nil {
		t.out.fail(j, err)
		return
	}
	t.out.succeed(j, kv.Result{Value: reply, Acks: t.server.Need(kv.LevelQuorum, t.server.Config.WriteQuorum, len(t.keyRange.Group))})
}

// needsReceipt reports whether program i of the turn gets a receipt. Every program that has written gets one. A retry
// gets one even if it has changed nothing, because its first attempt may still be in flight. That attempt must not pop
// an element after the client has been told that the list was empty (mutant.RetryUnrecorded).
func (t *turn) needsReceipt(i int) bool {
	j := t.jobs[i]
	if j.Floor == 0 {
		return false
	}
	return t.batch.Replies[i].Wrote || (j.Retry && !mutant.RetryUnrecorded.On())
}

// newReceipts returns the receipts for the record that commits the turn, which replaces that of c. It first writes the
// large replies to a blob, so that no committed receipt refers to a reply that was never stored.
func (t *turn) newReceipts(c *cell) (receipts kv.Receipts, err error) {
	table := c.table
	c.table = nil // the table is about to change, and to be released
	if table == nil {
		if table, err = decodeReceipts(c.Receipts); err != nil {
			return "", err
		}
	}
	before := table.blobs()
	now, cutoff := t.server.receiptClock()
	table.dropSilent(cutoff)
	if c == t.journal {
		table = t.markCached(table, now)
	}
	for _, j := range t.jobs {
		table.raiseFloor(j.Request, j.Floor)
	}
	room := kv.MaxReceiptsBytes/2 - table.replyBytes()
	var inline [maxPrograms]bool
	inlineBytes := 0
	var large []byte
	for i, r := range t.batch.Replies {
		switch n := len(r.Value); {
		case !t.needsReceipt(i):
		case n <= tinyReply || n <= min(maxInlineReply, room):
			inline[i], room, inlineBytes = true, room-n, inlineBytes+n
		default:
			large = append(large, r.Value...)
		}
	}
	stored := false
	if len(large) > 0 {
		if stored, err = t.storeReplies(large); err != nil {
			return "", err
		}
	}
	var copies strings.Builder // one allocation for all inline replies
	copies.Grow(inlineBytes)
	offset := 0
	for i, j := range t.jobs {
		if reply := t.batch.Replies[i].Value; inline[i] {
			copies.Write(reply)
			table.add(j.Request, j.Floor, now, receipt{reply: copies.String()[copies.Len()-len(reply):]})
		} else if t.needsReceipt(i) {
			table.add(j.Request, j.Floor, now, receipt{lost: !stored, blob: t.blob, offset: offset, length: len(reply)})
			offset += len(reply)
		}
	}
	receipts, err = table.encodeWithin(kv.MaxReceiptsBytes)
	t.unused = table.without(before)
	table.release()
	return receipts, err
}
