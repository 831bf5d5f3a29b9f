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
	if w.answer, known = latest.History.Find(w.Request); known {
		return true, nil
	}
	v, seen := w.server.replica.Requests().Find(w.Request)
	given := w.oldestGiven(v)
	if lost := latest.History.Lost(); w.traced == notTraced && (lost && w.Retry || !given.IsZero() && (lost || w.Conditional())) {
		w.traced = w.trace(&latest, given)
	}
	switch {
	case w.traced == tracedDone:
		w.answer = *w.original
		return true, nil
	case seen && v.IsZero() && !mutant.HistoryForgotten.On(): // the client was told that the request did not take effect
		return false, w.refusedBefore(&latest)
	case !w.Conditional():
		if v, seen, err = w.earlierVersion(latest); err != nil {
			return false, err
		}
		seen = seen && !v.Newer(latest.Version) // else no record has that version
		if seen && (latest.History == "" || latest.History.Follows(v)) {
			w.answer = kv.Outcome{Version: v, Existed: latest.Exists()} // another plain write has overwritten it
			return true, nil
		}
	case w.traced == tracedNone && w.discarded(v, given):
		w.server.replica.Requests().Forget(w.Request, v)
		return false, nil
	case !seen, v.Newer(latest.Version): // no record has that version
		seen = w.elsewhere(latest)
	}
	// The request has a version that is not in this chain: it was in another one, which this one has replaced.
	if (seen || w.Retry && w.traced == tracedGap) && !mutant.HistoryForgotten.On() {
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
	if known && w.e.Gave(v) {
		return v, true, nil
	}
	switch {
	case !w.elsewhere(latest):
		return kv.Version{}, false, nil
	case w.Retry && w.e.Gave(latest.Version) && !w.past.given.IsZero():
		return w.past.given, true, nil
	}
	return kv.Version{}, false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
}

// elsewhere reports whether the request may have taken effect at another owner. It has not if that owner gave it a
// version newer than that of the latest record: no record has such a version, or ever will.
func (w *write) elsewhere(latest kv.Record) bool {
	if w.past == nil {
		return false
	}
	accounted := latest.Version // the caller has looked for the request in all writes from this one on
	if latest.History.Len() > 0 {
		accounted = latest.History.At(0).Version
	}
	return w.doubtful && !w.predatedBy(accounted) || !w.past.given.IsZero() && !w.past.given.Newer(latest.Version)
}

// predatedBy reports whether a version of the key was certainly assigned before the request's first attempt, however
// long this attempt has been in flight, provided that all clocks are within MaxClockAhead. The zero version counts only
// if an applied request would still have left a record: replicas keep even a tombstone for TombstoneGrace.
func (w *write) predatedBy(v kv.Version) bool {
	cfg, now := w.server.Config, w.server.replica.Clock.Wall()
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
func (w *write) refuse() bool {
	return w.Request == (kv.RequestID{}) || w.server.replica.Requests().Refuse(w.Request) || mutant.RetryAnew.On()
}

// refusedBefore returns the error of a request whose client was told that it is not applied: another message of it must
// not undo what has been written since.
func (w *write) refusedBefore(latest *kv.Record) error {
	if !w.server.replica.Requests().RefusedAsFull(w.Request) {
		return kv.Unmet(kv.Earlier, latest)
	}
	return errlike.New(kv.ErrStoreFull, "the first attempt of this request was rejected because no space was left in the store; retry with a new request ID")
}
