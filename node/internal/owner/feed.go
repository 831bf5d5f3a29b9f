package owner

import (
	"bytes"
	"context"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A server that an owner is filling is a learner, as in Raft: it receives writes, but counts toward no quorum. The owner
// forwards each committed record to the learner through a feed. The copy then has to cover only the records that existed
// when it began, so it ends at any write rate (mutant FeedNever).
//
// A feed uses the same RPC as the copy (replica.Replica.Fill). No commit waits for it, so a slow learner does not delay
// clients. A feed may lose or reorder records, because a comparison always follows.

const (
	feedSenders = 4  // RPCs in flight, so that the round-trip time does not limit the throughput
	feedBatches = 32 // the limit on the backlog, in units of Config.BatchBytes
	heldBatches = 8  // the backlog from which a feed sends despite a hold
)

// Forward sends records to the learners of their keys. It does not block, and does not keep the records.
//
// The records' write must have succeeded. A failed write may be reported as not applied, and repair would bring it back
// from the learner (mutant FeedUncommitted). A successful write is also in the local store, so a copy that has seen
// its version on the learner cannot replace it with an older one.
func (o *Owner) Forward(records []kv.Record) {
	for _, f := range o.feeds.all() {
		var own []kv.Record
		for _, rec := range records {
			if f.arc.Contains(rec.Place) {
				rec.Key, rec.Value = bytes.Clone(rec.Key), bytes.Clone(rec.Value)
				own = append(own, rec)
			}
		}
		if len(own) == 0 || mutant.FeedNever.On() {
			continue
		}
		needsSender := f.push(own, o.Config)
		if needsSender {
			o.Runtime.Go(func() { o.sendFeed(f) })
		}
	}
}

// sendFeed sends the backlog of a feed until it is empty.
func (o *Owner) sendFeed(f *feed) {
	// Bound: each iteration removes records from the backlog, which gets no more once the feed is closed.
	for batch := f.pop(o.batch); len(batch) > 0; batch = f.pop(o.batch) {
		_ = o.sendForwarded(o.Context, f, batch) // feed.lost has the result
	}
}

func (o *Owner) sendForwarded(ctx context.Context, f *feed, batch []kv.Record) error {
	stored, err := o.replica.CallApply(ctx, f.to, f.by, batch, make([]kv.Version, len(batch)))
	for i := range batch {
		// A learner of an earlier release stores only the keys that it lacks.
		if err != nil || i >= len(stored) || batch[i].Version.Newer(stored[i]) {
			f.lost.Add(1)
		}
	}
	return err
}

// holdFeed runs a bulk copy, during which the feed sends only in rare bursts. A single forwarded write within the span
// of a batch makes the learner flush its memtable, and the resulting compactions cost more than the copy.
func (o *Owner) holdFeed(ctx context.Context, f *feed, copyGap func() error) error {
	f.hold()
	err := copyGap()
	for backlog := f.release(); len(backlog) > 0 && err == nil; {
		n := o.batch(backlog)
		err = o.sendForwarded(ctx, f, backlog[:n])
		backlog = backlog[n:]
	}
	return err
}

// Filling reports whether server m is a learner in some part of the range.
func (rng *Range) Filling(m kv.Member) bool {
	return slices.ContainsFunc(rng.Node.owner.feeds.all(), func(f *feed) bool {
		return f.to.Is(m) && len(f.arc.Overlap(rng.Arc)) > 0
	})
}
