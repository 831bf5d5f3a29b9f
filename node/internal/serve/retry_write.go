package serve

import (
	"fmt"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// This file decides whether an earlier attempt of a single-key write has taken effect. There are three possible
// results:
//
//   - It has. The client gets the original outcome. Executing the request again would increment a counter twice, or
//     would overwrite a later write with an old value (mutant.RetryAnew).
//   - It certainly has not, and never will. The owner executes the request.
//   - The evidence is incomplete. The client gets ErrUnknown, and nothing is executed.
//
// The evidence comes from four sources, which docs/internals/retries.md compares:
//
//   - The key's record holds the ID of the request that wrote it and, once the key has had a conditional operation, a
//     History of the latest outcomes. It is the only source that is as durable as the write itself.
//   - The outcome logs in the replicas' memory extend the History of a busy key (retry_trace.go).
//   - This server's request table, also in memory, maps request IDs to the versions that they were assigned. An entry
//     shows that an attempt got a version, but not that its record was committed.
//   - The request tables of the other replicas cover the attempts at earlier owners (retry_recall.go).
//
// All attempts of a request wait in the same queue, and a turn takes only one of them. No other attempt can therefore
// change the evidence while it is being examined.

// tookEffect reports whether an earlier attempt of a write with a History or a condition has taken effect, and if so,
// sets w.outcome to the original outcome. If tookEffect returns false and no error, it is safe to execute the request.
// latest is the key's record in the local store. In the steps below, the chain is the sequence of writes that led to
// that record.
//
// The error is ErrUnknown if the request may have taken effect but no replica can tell. If an earlier attempt was
// rejected, the error repeats that rejection.
func (w *write) tookEffect(latest *kv.Record) (known bool, err error) {
	if w.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return false, nil
	}

	// Step 1: The History lists the end of the chain, including the writes of earlier owners (mutant.HistoryForgotten).
	// Most retries of an applied request are found here.
	w.outcome, known = latest.History.Find(w.Request)
	if known {
		return true, nil
	}

	// Step 2: Search the older part of the chain. That is necessary if the History is truncated and there is a sign of
	// an earlier attempt. A conditional write that has had a version is also traced if the History is complete. The
	// trace then proves at once that the version is not in the chain, which step 4 relies on.
	requests := w.server.replica.Requests()
	own, inTable := requests.Find(w.Request)
	given := w.oldestGiven(own)
	truncated := latest.History.Lost()
	mayHaveDroppedOut := truncated && (w.Retry || !given.IsZero())
	mayBeDiscarded := !given.IsZero() && w.Conditional()
	if w.traced == notTraced && (mayHaveDroppedOut || mayBeDiscarded) {
		w.traced = w.trace(latest, given)
	}
	if w.traced == tracedDone {
		w.outcome = *w.original
		return true, nil
	}

	// Step 3: A zero version in the request table means that the client has been told that the request had no effect.
	// This attempt is a late copy, and must not make that answer false, even if its condition holds by now.
	refused := inTable && own.IsZero()
	if refused && !mutant.HistoryForgotten.On() {
		return false, w.refusedBefore(latest)
	}

	// A cache may have purged the History that listed the request. For a plain write, earlierVersion checks that.
	if w.Conditional() && (w.Retry || !given.IsZero()) && w.mayBePurged(oldestListed(latest), w.Age) {
		return false, errForgotten
	}

	// Step 4: The request has not been found in the chain. Check whether an attempt has been assigned a version, and if
	// so, whether it is known what became of that version.
	var unexplained bool
	switch {
	case !w.Conditional():
		// A plain write leaves no trace in the History if it ran before the History began.
		earlier, found, err := w.earlierVersion(latest)
		if err != nil {
			return false, err
		}
		// A version that is newer than latest belongs to no record, so that attempt had no effect.
		unexplained = found && !earlier.Newer(latest.Version)
		if unexplained && (latest.History == "" || latest.History.Follows(earlier)) {
			// The attempt is older than any History. Either it is the latest record, or a later write has overwritten
			// it. In the second case it does not matter whether its record was stored, because a plain write reads
			// nothing and can be ordered just before the write that replaced it.
			w.outcome = kv.Outcome{Version: earlier, Existed: latest.Exists()}
			return true, nil
		}
	case w.traced == tracedNone && w.discarded(own, given):
		// The chain has been searched back to before the first attempt. If an earlier attempt had a version, an
		// election has discarded its record.
		requests.Forget(w.Request, own)
		return false, nil
	case !inTable || own.Newer(latest.Version):
		// This server knows of no version that could be in the chain, but the other replicas may.
		unexplained = w.maybeAppliedElsewhere(latest)
	default:
		// This server knows a version that is old enough to be in the chain, and cannot prove that it was discarded.
		unexplained = true
	}

	// Step 5: An unexplained version may be in a part of the chain that nobody remembers, and so may the first attempt
	// of a retry whose trace has ended at a gap. Executing the request could apply it twice.
	gap := w.Retry && w.traced == tracedGap
	if (unexplained || gap) && !mutant.HistoryForgotten.On() {
		return false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	}
	return false, nil
}

// earlierVersion returns the version that an earlier attempt of a plain write was assigned. The caller repeats the
// write under that version instead of a new one. Replicas keep only the newest version, so the repetition cannot
// overwrite a later write. The error is ErrUnknown if the request may have taken effect but no replica can tell.
func (w *write) earlierVersion(latest *kv.Record) (v kv.Version, known bool, err error) {
	if w.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return kv.Version{}, false, nil
	}
	if latest.Request == w.Request {
		return latest.Version, true, nil
	}
	v, known = w.server.replica.Requests().Find(w.Request)
	if !known && w.past == nil { // nothing suggests an earlier attempt
		return kv.Version{}, false, nil
	}
	if known && v.IsZero() && w.server.replica.Requests().RefusedAsFull(w.Request) {
		return kv.Version{}, false, w.refusedBefore(latest)
	}
	if w.mayHaveVanished(latest, v) {
		return kv.Version{}, false, errForgotten
	}
	// This server assigned the version as the owner, and no other owner has written the key since.
	if known && w.keyRange.Gave(v) {
		return v, true, nil
	}
	switch {
	case !w.maybeAppliedElsewhere(latest):
		return kv.Version{}, false, nil
	case w.Retry && w.keyRange.Gave(latest.Version) && !w.past.given.IsZero() && w.overwritten(latest):
		// An earlier owner assigned the version, and this owner has written the key since. The argument rests on the
		// order of the owners, because the versions of different owners do not show which write came first.
		return w.past.given, true, nil
	}
	return kv.Version{}, false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
}

// maybeAppliedElsewhere reports whether the request may have taken effect under another owner, judging by the replicas'
// responses to recall. There are two such cases:
//
//   - Too few replicas would remember the request, and the key has been written recently enough for the request to be
//     among its forgotten writes.
//   - A replica knows a version of the request that is not newer than latest. A newer version is harmless: if its
//     record had been committed, the election would have brought it to this store, and the old ballot can no longer
//     commit it.
func (w *write) maybeAppliedElsewhere(latest *kv.Record) bool {
	if w.past == nil {
		return false
	}
	if w.unwitnessed && !w.predatedBy(oldestListed(latest)) {
		return true
	}
	return !w.past.given.IsZero() && !w.past.given.Newer(latest.Version)
}

// predatedBy reports whether version v of the key was certainly assigned before the request's first attempt. The result
// holds however long this attempt has been in flight, provided that all clocks are within MaxClockAhead.
//
// A key without a record has the zero version, which is older than any request. That proves something only if an
// applied request would still have left a record. Replicas keep even a tombstone for TombstoneGrace, so predatedBy
// reports false for requests that may be older than that, or than an early purge.
func (j *job) predatedBy(v kv.Version) bool {
	if j.mayBePurged(v, j.Age) {
		return false
	}
	cfg := j.server.Config
	now := j.server.replica.Clock.Wall()
	floor, ok := j.server.replica.IssuedAfter(j.Issued, j.Age)
	if !ok {
		since := hlc.SpanOf(j.Age + replica.RequestMemory + 2*cfg.MaxClockAhead)
		if j.Age <= 0 || since > now {
			return false
		}
		floor.Time = now - since
	}
	return v.Time < floor.Time && (cfg.TombstoneGrace == 0 || floor.Time+hlc.SpanOf(cfg.TombstoneGrace) > now)
}

// recordRefusal records in the request table that the request's condition did not hold, so that no later attempt is
// applied. It reports false if an earlier attempt has been assigned a version, because that attempt may still take
// effect.
func (j *job) recordRefusal() bool {
	if j.Request == (kv.RequestID{}) {
		return true
	}
	recorded := j.server.replica.Requests().Refuse(j.Request)
	return recorded || mutant.RetryAnew.On()
}

// refusedBefore returns the error for a late attempt of a request whose client has been told that the request was not
// applied. Executing that attempt could overwrite what the client has written since.
func (w *write) refusedBefore(latest *kv.Record) error {
	if !w.server.replica.Requests().RefusedAsFull(w.Request) {
		return kv.Unmet(kv.Earlier, latest)
	}
	return errlike.New(kv.ErrStoreFull, "the first attempt of this request was rejected because no space was left in the store; retry with a new request ID")
}
