package server

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/contract/recycle"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// This file contains the reads of a replicaBatch.

// fetchAll executes all reads in sequence, and sends their replies and those in ready in as few messages as possible.
// If a quorum read finds a record that is still being synced, the other reads of the message wait for that sync too.
// Answering them separately would not isolate keys, because an owner puts the reads of several keys into one call.
func (b *replicaBatch) fetchAll(fetches []*wire.ReplicaCall, ready []replicaAnswer) {
	bytes := 0
	for len(fetches) > 0 {
		var same []*wire.ReplicaCall
		same, fetches = splitBatch(fetches, func(first, item *wire.ReplicaCall) bool { return first.Terms == item.Terms })
		for len(same) > 0 {
			answers := b.fetch(same)
			same = same[len(answers):]
			for i := range answers {
				bytes += answers[i].bytes
			}
			ready = joinAnswers(ready, answers)
			if bytes > wire.MaxBatchBytes {
				b.replies.reply(ready...) // waits for room, which bounds the memory for large values
				ready, bytes = nil, 0
			}
		}
	}
	b.post(ready)
}

// fetch reads the records for a prefix of items, which must all have the same terms. It answers at least one item, and
// as many as fit in one result of Processor.Fetch. The last item may be answered only in part, which callers must
// expect anyway.
//
// If the read fails, fetch retries with the first half of the items, so that one bad call does not fail the others.
func (b *replicaBatch) fetch(items []*wire.ReplicaCall) (answers []replicaAnswer) {
	defer b.recovered(items, &answers)
	ctx, cancel := b.ctx, context.CancelFunc(func() {})
	if !b.prompt && !items[0].Terms.By.IsZero() { // only a read under a ballot waits for a sync
		ctx, cancel = b.s.bounded(b.ctx, 0)
	}
	defer cancel()
	wants := items[0].Wants
	if len(items) > 1 {
		n := 0
		for _, item := range items {
			n += len(item.Wants)
		}
		wants = recycle.Wants.Get(n)[:0]
		for _, item := range items {
			wants = append(wants, item.Wants...)
		}
	}
	found, err := b.fetchRecords(ctx, items[0].Terms, wants)
	if b.reuses && len(items) > 1 {
		recycle.Wants.Put(wants)
	}
	switch {
	case err != nil && len(items) > 1 && !failsAloneToo(ctx, err):
		return b.fetch(items[:len(items)/2])
	case err != nil:
		return answerEach(items, func(item *wire.ReplicaCall) replicaAnswer { return b.failed(item, err) })
	}
	reached, left := 0, len(found)
	for reached < len(items) && (left > 0 || len(items[reached].Wants) == 0) {
		left -= min(left, len(items[reached].Wants))
		reached++
	}
	rest := found
	answers = answerEach(items[:reached], func(item *wire.ReplicaCall) replicaAnswer {
		n := min(len(rest), len(item.Wants))
		answer := b.found(item, rest[:n])
		rest = rest[n:]
		return answer
	})
	if b.reuses { // replies are sent in order, so the last one outlives the others
		answers[reached-1].reply.Owned = found
	}
	return answers
}

func (b *replicaBatch) fetchRecords(ctx context.Context, t wire.Terms, wants []node.Want) ([]node.Found, error) {
	p, err := b.s.process()
	if err != nil || len(wants) == 0 {
		return nil, err
	}
	found, err := p.Fetch(ctx, t.To, t.By, wants)
	if err == nil && len(found) == 0 {
		err = errors.New("fetch: the replica returned no result for the first key")
	}
	return found, err
}

func (b *replicaBatch) found(to *wire.ReplicaCall, found []node.Found) replicaAnswer {
	bytes := 0
	for i := range found {
		r := &found[i].Record
		bytes += wire.ItemOverhead + wire.VersionBytes + len(r.Key) + len(r.Value) + len(r.History) + len(r.Receipts)
	}
	return b.answer(to, wire.ReplicaReply{Found: found}, bytes)
}
