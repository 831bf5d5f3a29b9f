package replica

import (
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
)

// SentAfter returns a version that is older than any version that an owner can have assigned to a retried request.
// The arguments are the request's kv.Op.Issued and kv.Op.Age. If both are unknown, SentAfter returns the zero version.
func (r *Replica) SentAfter(issued int64, age time.Duration) kv.Version {
	if v, ok := r.IssuedAfter(issued, age); ok {
		return v
	}
	now := r.Clock.Wall()
	since := hlc.SpanOf(age + RequestDelay + 2*r.Config.MaxClockAhead)
	if age <= 0 || since > now || r.Clock.Known(r.Runtime.Now()) != nil {
		return kv.Version{}
	}
	return kv.Version{Time: now - since}
}

// trace searches the outcome log for a retried request, if the caller of Fetch has asked for that; see
// kv.Want.TraceFrom.
func (r *Replica) trace(w *kv.Want) kv.History {
	if w.TraceFrom.IsZero() || w.Request == (kv.RequestID{}) {
		return ""
	}
	return kv.History("").With(r.Requests().Outcomes.Trace(w.Key, w.Request, w.TraceFrom, r.SentAfter(w.Issued, w.Age)))
}
