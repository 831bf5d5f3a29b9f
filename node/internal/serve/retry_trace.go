package serve

import (
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// The History in a record covers only the key's last kv.MaxOutcomes writes, and a busy key overwrites them long before
// a retry arrives. If a retried request is not in the History, the owner traces the key's earlier writes backward
// through the outcome logs of the replicas. The trace ends when it finds the request, when it reaches a write that
// certainly preceded the request, or at a gap that no replica can fill. See
// docs/decisions/0009-conditional-operations.md.

// traced is the result of a trace.
type traced uint8

const (
	notTraced  traced = iota
	tracedGap         // no replica knows all the writes since the first attempt
	tracedNone        // none of the writes that the latest record was built on belongs to the request
	tracedDone        // the request has been applied, and write.original is its outcome
)

// oldestGiven returns the oldest version that any owner is known to have assigned to the request, or zero. own is the
// version in this server's request table.
func (w *write) oldestGiven(own kv.Version) kv.Version {
	if w.past != nil && !w.past.given.IsZero() && (own.IsZero() || own.Newer(w.past.given)) {
		return w.past.given
	}
	return own
}

// discarded reports whether an election has discarded the earlier attempts of a request that a trace did not find, so
// that the request can be executed. Its arguments are the request's version in this server's request table, and the
// result of oldestGiven.
//
// An attempt that this server has made under its current ownership cannot have been discarded by an election. An old
// attempt does not count either, because the key may have been deleted since, and its History purged with the
// tombstone.
func (w *write) discarded(own, oldest kv.Version) bool {
	recent := replica.RequestMemory
	if grace := w.server.Config.TombstoneGrace; grace > 0 {
		recent = min(recent, grace/2)
	}
	return !w.keyRange.Gave(own) && (oldest.IsZero() || oldest.Time+hlc.SpanOf(recent) > w.server.replica.Clock.Wall())
}

// trace searches for the request among the writes that have dropped out of the History of latest. given is the result
// of oldestGiven.
func (w *write) trace(latest *kv.Record, given kv.Version) traced {
	if !latest.History.Lost() {
		return tracedNone
	}
	w.pooled, w.turn.shared = nil, true
	s, age := w.server, w.Age
	if !w.Retry {
		age = time.Millisecond // this message is the first attempt
	}
	// No attempt of the request can have a version at or below floor, so the search can stop there.
	floor := s.replica.SentAfter(w.Issued, age)
	if !given.IsZero() && !given.Newer(floor) {
		floor = kv.Version{Time: given.Time - 1}
	}
	if w.If == kv.IfVersion && w.Version.Newer(floor) {
		floor = w.Version // the write can only have replaced this version
	}
	at := kv.Outcome{Version: latest.Version}
	if latest.History.Len() > 0 {
		at.Version = latest.History.At(0).Version
	}
	finished := func() bool { return at.Request == w.Request || !at.Version.Newer(floor) }
	for range s.Config.MaxAttempts {
		at = s.replica.Requests().Outcomes.Trace(w.Key, w.Request, at.Version, floor)
		if finished() {
			break
		}
		gap := at
		at = w.traceAtReplicas(gap.Version)
		if finished() || at == gap {
			break
		}
	}
	switch {
	case at.Request == w.Request:
		w.original = &at
		return tracedDone
	case finished():
		return tracedNone
	}
	return tracedGap
}

// traceAtReplicas asks the other replicas to continue a trace from a version, and returns the first result that gets
// further. If no replica gets further, the result has only that version.
func (w *write) traceAtReplicas(from kv.Version) kv.Outcome {
	s := w.server
	result := kv.Outcome{Version: from}
	others := slices.DeleteFunc(slices.Clone(w.keyRange.Group[1:]), func(m kv.Member) bool { return s.Suspected(kv.RefOf(m)) })
	if len(others) == 0 {
		return result
	}
	w.turn.yield()
	ballot := w.keyRange.Ballot
	want := kv.Want{Key: w.Key, Bare: true, Request: w.Request, Age: w.Age, Issued: w.Issued, TraceFrom: from}
	traces := make([]kv.History, len(others))
	s.Runtime.Gather(len(others), func(i int) error {
		found, err := s.replica.FetchFrom(others[i], ballot, []kv.Want{want})
		if err == nil {
			traces[i] = found[0].Trace
		}
		return err
	}, nil, func(i int, _ error) (enough bool) {
		if traces[i].Len() == 0 {
			return false
		}
		o := traces[i].At(0)
		enough = o.Request == want.Request || from.Newer(o.Version)
		if enough {
			result = o
		}
		return enough
	})
	return result
}

// overtaken reports whether another owner may have applied another attempt of a conditional write. If that attempt
// has dropped out of the History since, a trace alone cannot rule it out, because Op.Age omits the time that a
// message has spent in a paused server. The risk exists for every retry, and for a first attempt if this server has
// only just been elected.
func (j *job) overtaken() bool {
	// A compare-and-set cannot succeed twice.
	return j.If != kv.IfVersion && (j.Retry || j.mayPredateOwner(replica.RequestDelay))
}
