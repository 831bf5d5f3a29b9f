package serve

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// Writing the keys of a staged journal can take longer than a client waits. The transaction has already committed by
// then, so the owner answers as soon as no linearizable read can miss it. A read at the owner waits for the journal
// anyway. The readers that bypass the owner need the following:
//
//   - A scan lists the keys in the stores, and then reads each of them, unless the lists amount to a near read. It is
//     harmless if a list has a key that the transaction has deleted or changed, but the list must not lack a key. The
//     keys that the transaction creates, or keeps from expiring, therefore commit before the reply
//     (mutant.ReplyBeforeCreated).
//   - A replica does not vote in a near read while it has a journal of the key's tag. The reply waits until every
//     replica has stored the journal's record, so every later vote comes after the keys have committed. A quorum would
//     not be enough: a replica that lags could vote for the old value, and agree with one that votes after the
//     journal's deletion and has missed the key's record (mutant.ReplyBeforeAnnounced).
//   - A read from a single replica does not look for journals. Level one allows stale values. But a read quorum
//     below a majority makes every read such a read, and a large write quorum may have been chosen to keep those reads
//     current. The reply then waits for all keys.
//   - The change feed reports all keys before the reply, so that no client keeps serving one from its cache.
//   - The owner's backup contains the journal and its segments, so the restored ring completes the transaction.
//   - A prefix watch reports each key when it is written. After a failure, the next operation on the tag completes
//     the transaction. If no client sends one, finishLater or the background sweep of package host does.

// divideKeys returns the changed cells that must commit before the reply, and the others. The owner can abort a
// transaction that a full store rejects only while no client knows of it. The first urgent key is therefore the one
// that a full store is most likely to reject.
func (t *turn) divideKeys() (urgent, rest []*cell) {
	cells := t.changedCells()
	if len(cells) == 0 {
		return nil, nil
	}
	largest := slices.MaxFunc(cells, func(a, b *cell) int { return cmp.Compare(a.growth(), b.growth()) })
	urgent = []*cell{largest}
	for _, c := range cells {
		switch {
		case c == largest:
		case c.mayBeUnlisted() && !mutant.ReplyBeforeCreated.On():
			urgent = append(urgent, c)
		case c.growth() > 0 && t.server.evictable(c.Key): // a bounded database reserves the space only until the reply
			urgent = append(urgent, c)
		default:
			rest = append(rest, c)
		}
	}
	return urgent, rest
}

// growth returns by how many bytes the turn enlarges a key. A delete counts as less than any other change, because even
// a full disk accepts it.
func (c *cell) growth() int {
	if c.next.Tombstone {
		return math.MinInt
	}
	if !c.Exists() {
		return c.next.Size()
	}
	return len(c.next.Value) - c.valueBytes()
}

// mayBeUnlisted reports whether the stored record of a key can look deleted at a time when its next record exists.
func (c *cell) mayBeUnlisted() bool {
	livesLonger := c.Expires != 0 && (c.next.Expires == 0 || c.next.Expires > c.Expires)
	return c.next.Exists() && (!c.found() || livesLonger)
}

// replyAndCommit commits the keys that divideKeys has not found urgent, and answers the turn's jobs as early as it may.
// announcement is the commit of the journal's first record.
func (t *turn) replyAndCommit(keys []*cell, announcement *commit) (err error) {
	s := t.server
	readsOne := s.readsOneReplica(t.keyRange)
	mayReply := func() bool { return !readsOne && (announcement.reachedAll() || mutant.ReplyBeforeAnnounced.On()) }
	for len(keys) > 0 && !mayReply() {
		if keys, err = t.commitSomeKeys(t, keys, true); err != nil {
			t.keysWritten(t.out, err)
			return err
		}
	}
	for _, c := range keys {
		if c.write.Kind != kv.OpTouch { // the value may be part of the operation, which its caller can reuse after the reply
			c.next.Value = bytes.Clone(c.next.Value)
		}
	}
	s.noteLogs(t.records)
	if len(keys) > 0 {
		reportWritten(s.Sink.Load(), t.records, t.cells, 0)
	}
	results := t.resultsForRetries()
	t.reply(t.out, nil)
	t.answerRetries(results)
	for len(keys) > 0 && err == nil {
		keys, err = t.commitSomeKeys(t, keys, true)
		t.answerRetries(results)
	}
	return err
}

// resultsForRetries returns the results that a later turn would give to retries of the turn's jobs.
func (t *turn) resultsForRetries() map[kv.RequestID]kv.Result {
	acks := t.acks()
	results := make(map[kv.RequestID]kv.Result)
	for i, j := range t.jobs {
		switch {
		case j.Request == (kv.RequestID{}):
		case j.kind == transaction:
			results[j.Request] = kv.Result{Acks: acks}
		case t.needsReceipt(i):
			results[j.Request] = kv.Result{Value: t.batch.Replies[i].Value, Acks: acks}
		}
	}
	return results
}

// answerRetries answers the retries that wait for the turn to end. A large transaction usually outlasts the timeout of
// its first attempt, so its sender is waiting for one of those.
func (t *turn) answerRetries(results map[kv.RequestID]kv.Result) {
	for _, j := range t.queue.takeRetries(results) {
		t.out.succeed(j, results[j.Request])
	}
	t.out.flush()
}

// finishLater calls finish for a journal whose keys could not be written, and retries for a few minutes.
func (s *Server) finishLater(journal []byte) {
	s.Runtime.Go(func() {
		// Bound: Config.MaxAttempts.
		for attempt := range s.Config.MaxAttempts {
			if err := s.Runtime.Sleep(s.Context, time.Second<<min(attempt, 6)); err != nil {
				return
			}
			err := s.finish(journal)
			if err == nil {
				return
			}
		}
	})
}
