package serve

import (
	"fmt"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
)

// tookEffect reports whether the request has taken effect already, and finds the answer that it got. The error is
// ErrUnknown if the request may have taken effect, and no member knows.
func (w *write) tookEffect(latest kv.Record) (known bool, err error) {
	if w.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return false, nil
	}

	w.answer, known = latest.History.Find(w.Request)
	if known {
		return true, nil
	}

	requests := w.server.replica.Requests()
	own, inTable := requests.Find(w.Request)
	given := w.oldestGiven(own)
	truncated := latest.History.Lost()
	mayHaveDroppedOut := truncated && (w.Retry || !given.IsZero())
	mayBeDiscarded := !given.IsZero() && w.Conditional()
	if w.traced == notTraced && (mayHaveDroppedOut || mayBeDiscarded) {
		w.traced = w.trace(&latest, given)
	}
	if w.traced == tracedDone {
		w.answer = *w.original
		return true, nil
	}

	refused := inTable && own.IsZero()
	if refused && !mutant.HistoryForgotten.On() {
		return false, w.refusedBefore(&latest)
	}

	var unexplained bool
	switch {
	case !w.Conditional():
		earlier, found, err := w.earlierVersion(latest)
		if err != nil {
			return false, err
		}
		unexplained = found && !earlier.Newer(latest.Version)
		if unexplained && (latest.History == "" || latest.History.Follows(earlier)) {
			w.answer = kv.Outcome{Version: earlier, Existed: latest.Exists()}
			return true, nil
		}
	case w.traced == tracedNone && w.discarded(own, given):
		requests.Forget(w.Request, own)
		return false, nil
	case !inTable || own.Newer(latest.Version):
		unexplained = w.maybeAppliedElsewhere(latest)
	default:
		unexplained = true
	}

	gap := w.Retry && w.traced == tracedGap
	if (unexplained || gap) && !mutant.HistoryForgotten.On() {
		return false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	}
	return false, nil
}

// earlierVersion returns the version by which the request of a plain write has taken effect before. If an earlier owner
// gave the request a version, and this owner has written the key since, that version will do: the write is overwritten,
// whether it took effect or not. The two versions are not compared, as those of different owners do not tell which
// write came first. The error is ErrUnknown if the request may have taken effect, and no member knows.
func (w *write) earlierVersion(latest kv.Record) (v kv.Version, known bool, err error) {
	if w.Request == (kv.RequestID{}) || mutant.RetryAnew.On() {
		return kv.Version{}, false, nil
	}
	if latest.Request == w.Request {
		return latest.Version, true, nil
	}
	v, known = w.server.replica.Requests().Find(w.Request)
	if known && v.IsZero() && w.server.replica.Requests().RefusedAsFull(w.Request) {
		return kv.Version{}, false, w.refusedBefore(&latest)
	}
	if known && w.keyRange.Gave(v) {
		return v, true, nil
	}
	switch {
	case !w.maybeAppliedElsewhere(latest):
		return kv.Version{}, false, nil
	case w.Retry && w.keyRange.Gave(latest.Version) && !w.past.given.IsZero():
		return w.past.given, true, nil
	}
	return kv.Version{}, false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
}

// elsewhere reports whether the request may have taken effect at another owner. It has not if that owner gave it a
// version newer than that of the latest record: no record has such a version, or ever will.
func (w *write) maybeAppliedElsewhere(latest kv.Record) bool {
	if w.past == nil {
		return false
	}
	accounted := latest.Version // the caller has looked for the request in all writes from this one on
	if latest.History.Len() > 0 {
		accounted = latest.History.At(0).Version
	}
	if w.unwitnessed && !w.predatedBy(accounted) {
		return true
	}
	return !w.past.given.IsZero() && !w.past.given.Newer(latest.Version)
}

// predatedBy reports whether a version of the key was certainly assigned before the request's first attempt, however
// long this attempt has been in flight, provided that all clocks are within MaxClockAhead. The zero version counts only
// if an applied request would still have left a record: replicas keep even a tombstone for TombstoneGrace.
func (w *write) predatedBy(v kv.Version) bool {
	cfg := w.server.Config
	now := w.server.replica.Clock.Wall()
	floor, ok := w.server.replica.IssuedAfter(w.Issued, w.Age)
	if !ok {
		since := hlc.SpanOf(w.Age + replica.RequestMemory + 2*cfg.MaxClockAhead)
		if w.Age <= 0 || since > now {
			return false
		}
		floor.Time = now - since
	}
	return v.Time < floor.Time && (cfg.TombstoneGrace == 0 || floor.Time+hlc.SpanOf(cfg.TombstoneGrace) > now)
}

// refuse notes that the condition of the request did not hold. It reports false if an earlier message of the request
// was given a version, of which nobody knows what has become.
func (w *write) recordRefusal() bool {
	if w.Request == (kv.RequestID{}) {
		return true
	}
	recorded := w.server.replica.Requests().Refuse(w.Request)
	return recorded || mutant.RetryAnew.On()
}

// refusedBefore returns the error of a request whose client was told that it is not applied: another message of it must
// not undo what has been written since.
func (w *write) refusedBefore(latest *kv.Record) error {
	if !w.server.replica.Requests().RefusedAsFull(w.Request) {
		return kv.Unmet(kv.Earlier, latest)
	}
	return errlike.New(kv.ErrStoreFull, "the first attempt of this request was rejected because no space was left in the store; retry with a new request ID")
}
