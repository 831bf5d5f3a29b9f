package serve

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// The owner reports a change to the feed's sink after the change has committed, and before any client is answered. A
// read that begins after the report therefore sees the change, and a write that was acknowledged before a call of
// ConfirmOwned has been reported when that call returns.

var _ feed.Owner = (*Server)(nil)

// SetSink implements feed.Owner.
func (s *Server) SetSink(sink *feed.Sink) { s.Sink.Store(sink) }

// MaxKeyBytes implements feed.Owner.
func (s *Server) MaxKeyBytes() int { return s.Config.MaxKeyBytes }

// Events implements contract.OwnerTag.
func (v view) Events() *feed.Events { return v.events }

// report passes a commit that has succeeded to the sink. The events of programs and transactions follow later, in
// turn.reportEvents.
func (c *commit) report(sink *feed.Sink) {
	if !c.changesNothing() {
		reportWritten(sink, c.records, c.cells, c.soleWriter())
	}
	if !sink.Events || c.duplicate {
		return
	}
	var events feed.Events
	for _, g := range c.gone {
		if g.expired {
			events.Add(g.key, feed.Expired)
		}
	}
	for _, j := range c.jobs {
		events.AddWrite(j.Op, j.outcome.Existed)
	}
	sink.Append(events.List...)
}

// changesNothing reports whether a commit leaves its key as clients have seen it. That holds for the deletion of a
// missing key, for a checkpoint, and for a record that only stores receipts.
func (c *commit) changesNothing() bool {
	switch t := c.turn; {
	case c.duplicate || len(c.cells) != 1:
		return false
	case len(c.jobs) > 0:
		return !c.cells[0].Exists() && !slices.ContainsFunc(c.jobs, func(j *job) bool { return j.Kind != kv.OpDelete })
	case t.atomicChange == nil || !t.oneKey || c.cells[0].expired:
		return false
	default:
		wrote := len(t.batch.Writes) > 0 || slices.ContainsFunc(t.batch.Replies, func(r kv.Reply) bool { return r.Wrote })
		return !wrote || t.jobs[0].kind == checkpointing
	}
}

// soleWriter returns the kv.Op.Writer that all single-key writes of a commit share, or 0. A duplicate may commit the
// record of a later write, so it has no writer.
func (c *commit) soleWriter() uint64 {
	if c.duplicate || len(c.jobs) == 0 || slices.ContainsFunc(c.jobs, func(j *job) bool { return j.Writer != c.jobs[0].Writer }) {
		return 0
	}
	return c.jobs[0].Writer
}

// reportWritten reports the keys of committed records. The cells name the writers of the changes by programs, and writer
// is that of all other changes. The sink may be nil.
func reportWritten(sink *feed.Sink, records []kv.Record, cells []*cell, writer uint64) {
	if sink == nil {
		return
	}
	writers := make(map[string]uint64)
	for _, c := range cells {
		if c.write != nil && c.write.Writer != 0 {
			writers[string(c.Key)] = c.write.Writer
		}
	}
	var changes []feed.Change
	for i := range records {
		if key := records[i].Key; sink.Databases.HasKey(key) {
			changes = append(changes, feed.Change{Key: key, Event: feed.Written, Writer: cmp.Or(writers[string(key)], writer)})
		}
	}
	sink.Append(changes...)
}

// reportUnknown reports that a write may take effect without its events.
func (s *Server) reportUnknown() {
	if sink := s.Sink.Load(); sink.WantsEvents() {
		sink.Append(feed.Change{Event: feed.Unknown})
	}
}

// reportEvents reports the events of an atomicChange whose commit has ended with err.
func (t *turn) reportEvents(sink *feed.Sink, err error) {
	switch {
	case errors.Is(err, kv.ErrUnknown):
		t.server.reportUnknown()
	case err != nil:
	case t.events != nil:
		sink.Append(t.events.List...)
	case len(t.batch.Writes) > 0: // the programs ran before events were wanted
		t.server.reportUnknown()
	default:
		var events feed.Events
		for _, c := range t.cells {
			if c.write != nil {
				events.AddWrite(c.write, c.found())
			}
		}
		sink.Append(events.List...)
	}
}

// A reader trusts a confirmation for 2 s from its request, and sends one request at a time. These times must add up
// to less than half of that, or one range without a quorum would interrupt the server's other ranges.
const (
	// expireTime is how long ReportExpired keeps removing expired values.
	expireTime = 200 * time.Millisecond
	// togetherTime limits the confirmation of all ranges at once, and confirmTime the separate ones that may follow.
	togetherTime = 200 * time.Millisecond
	confirmTime  = 500 * time.Millisecond
)

// ReportExpired implements feed.Owner. The periodic sweep would report an expiry several seconds late.
func (s *Server) ReportExpired(ctx context.Context, arc ring.Arc) (works bool) {
	if ranges, _ := s.ownedParts([]ring.Arc{arc}); len(ranges) == 0 || s.Present() != nil {
		return true
	}
	brief, cancel := s.Runtime.WithTimeout(ctx, expireTime)
	defer cancel()
	complete := s.replica.Expire(brief)
	return complete || brief.Err() != nil
}

// ConfirmOwned implements feed.Owner.
func (s *Server) ConfirmOwned(ctx context.Context, arc ring.Arc) (confirmed []feed.Range) {
	arcs := []ring.Arc{arc}
	ranges, _ := s.ownedParts(arcs)
	if len(ranges) == 0 || s.Present() != nil {
		return nil
	}
	current := s.currentRanges(ctx, ranges)
	owned, _ := s.ownedParts(arcs) // this server's own vote
	for _, keyRange := range owned {
		if !slices.ContainsFunc(current, func(r *owner.Range) bool { return rangeOf(r) == rangeOf(keyRange) }) {
			continue
		}
		// The count is read first, so that it includes no doubt that is not yet settled unless Doubted is set.
		r := feed.Range{Arc: keyRange.Arc, Epoch: keyRange.FeedEpoch, Since: keyRange.Since, Doubts: keyRange.Node.DoubtCount()}
		r.Doubted = keyRange.Node.Doubts() || s.readsOneReplica(keyRange)
		confirmed = append(confirmed, r)
	}
	return confirmed
}

// currentRanges returns those of the ranges that a quorum confirms.
func (s *Server) currentRanges(ctx context.Context, ranges []*owner.Range) (current []*owner.Range) {
	together, cancel := s.Runtime.WithTimeout(ctx, togetherTime)
	defer cancel()
	if err := s.confirmRanges(together, ranges); err == nil {
		return ranges
	}
	// One range without a quorum must not affect the others.
	separately, cancel := s.Runtime.WithTimeout(ctx, confirmTime)
	defer cancel()
	s.Runtime.Gather(len(ranges), func(i int) error {
		if ok := ranges[i].Current(separately); !ok {
			return errUnconfirmed
		}
		return nil
	}, nil, func(i int, err error) (enough bool) {
		if err == nil {
			current = append(current, ranges[i])
		}
		return false
	})
	return current
}

// readsOneReplica reports whether the configured read quorum lets ordinary reads return stale values.
func (s *Server) readsOneReplica(keyRange *owner.Range) bool {
	replicas := len(keyRange.Group)
	return replicas > 1 && s.Need(kv.LevelQuorum, s.Config.ReadQuorum, replicas) == 1
}
