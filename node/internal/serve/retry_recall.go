package serve

import (
	"slices"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file finds out whether an earlier owner has applied the request of a write.

// recall asks the other members which versions they know of requests that may have come before: in one message for all
// writes. It returns the writes that can go on.
func (b *batch) recall(writes []write) []write {
	s := b.server
	need := b.server.Need(kv.LevelQuorum, b.server.Config.ReadQuorum, len(b.keyRange.Group))
	var asking []*quorumRead
	for i := range writes {
		if w := &writes[i]; w.needsRecall() {
			w.past = new(quorumRead)
			w.past.begin(w.owned)
			asking = append(asking, w.past)
		}
	}
	if len(asking) == 0 {
		return writes
	}
	err := s.Await(s.Context, func(wake func()) { s.askFirst(asking, need, wake) })
	if err == nil {
		err = s.askWitnesses(asking, need)
	}
	if err != nil {
		b.refuse(kv.ErrNotReady)
		return nil
	}
	return b.each(writes, func(w *write) error { return w.finishRecall(need) })
}

// askWitnesses asks the remaining replicas about first attempts that a quorum of newcomers cannot vouch for. Such a
// message may have been stuck in a paused server while its retry was applied, and the replicas that stored the retry
// may no longer be a majority. Refusing the write would make a busy key unavailable after every membership change, so
// it goes ahead if these replicas do not respond soon.
func (s *Server) askWitnesses(reads []*quorumRead, need int) error {
	recent := hlc.SpanOf(replica.RequestMemory + 2*s.Config.MaxClockAhead)
	reads = slices.DeleteFunc(slices.Clone(reads), func(q *quorumRead) bool {
		return q.Retry || q.witnesses >= need || len(q.answers) < need || !q.given.IsZero() ||
			q.newest.Version.Time+recent < s.replica.Clock.Wall() // the retry would have left a newer record
	})
	if len(reads) == 0 || mutant.WitnessesUnasked.On() {
		return nil
	}
	var asked, rest []ring.Ref
	for i, m := range reads[0].keyRange.Group[1:] {
		switch ref := reads[0].keyRange.Refs[1+i]; {
		case slices.ContainsFunc(reads, func(q *quorumRead) bool { return q.answered(m) }):
			asked = append(asked, ref)
		case !s.Suspected(ref):
			rest = append(rest, ref)
		}
	}
	a := s.poll(reads, rest, len(rest))
	patience := s.Late(asked) + s.Config.MinTimeout
	return s.Await(s.Context, func(wake func()) { s.Hedge(len(rest), len(rest), patience, a.ask, a.add, wake) })
}

// repeated reports whether another owner may have assigned a version to the request of a write, so that the other
// replicas must be asked. A conditional write rarely needs that, because the key's history records its outcome.
func (w *write) needsRecall() bool {
	knowsAllRequests := w.keyRange.Since == 0 && (!w.Retry || w.server.replica.Continuous())
	if knowsAllRequests || w.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return false
	}
	if w.Conditional() {
		return w.overtaken()
	}
	if v, known := w.server.replica.Requests().Find(w.Request); known && !v.IsZero() {
		return !w.keyRange.Gave(v)
	}
	return w.Retry || w.server.replica.Clock.Wall() < w.keyRange.Since+hlc.SpanOf(replica.RequestMemory)
}

// remembered asks the members that have not answered recall, if need be. It returns an error if too few have said
// whether the request was given a version.
func (w *write) finishRecall(need int) error {
	q := w.past
	if q == nil {
		return nil
	}
	someUnasked := len(q.answers)+len(q.failures) < len(w.keyRange.Group)
	tooFew := len(q.answers) < need || (w.Retry && q.witnesses < need)
	if someUnasked && tooFew {
		q.askRest(need)
	}
	if need == 1 && len(w.keyRange.Group) > 1 {
		return nil
	}
	w.unwitnessed = w.Retry && q.witnesses < need
	if !q.given.IsZero() {
		return nil
	}
	return q.enough(need)
}
