package replica

import (
	"cmp"
	"time"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A replica remembers the requests of the records that it stores. A write that took effect is therefore known to a
// majority. It follows that a request has not taken effect if a majority does not know it, provided that each of those
// replicas is a witness: it has been a replica, and has forgotten nothing, since the request's first attempt. If other
// replicas counted too, a retry could be applied twice (mutant NewcomersWitness).

// Younger reports whether this server is not a witness for a request to the key at a ring position. That is the case if
// the server may have started, joined the key's replica set or dropped requests since the request's first attempt. The
// other arguments are the request's kv.Op.Issued and kv.Op.Age.
func (r *Replica) Younger(at ring.ID, issued int64, age time.Duration) bool {
	knownSince := r.memory.since(at)
	sinceRingBegan := knownSince == 0 && r.Founder.Load()
	if sinceRingBegan || mutant.NewcomersWitness.On() {
		return false
	}
	remembered := r.Steady().Sub(r.Began) - knownSince
	if first, now, ok := r.firstAttempt(issued, age); ok {
		return remembered-r.Config.MaxClockAhead < now.Sub(first)
	}
	return remembered < cmp.Or(age, RequestMemory)+RequestDelay
}

// SoleWitness reports whether this server has been both a witness and the key's owner since before a request's first
// attempt, so that no other owner can have committed the request. acquired is the server's uptime when it became the
// owner. The result is false if the time of the first attempt is unknown.
func (r *Replica) SoleWitness(at ring.ID, acquired time.Duration, issued int64, age time.Duration) bool {
	remembered := r.Steady().Sub(r.Began) - max(acquired, r.memory.since(at))
	first, now, ok := r.firstAttempt(issued, age)
	return ok && remembered-r.Config.MaxClockAhead >= now.Sub(first)
}

// DroppedWithin reports whether the request table has dropped an entry that was younger than the given age.
func (r *Replica) DroppedWithin(age time.Duration) bool {
	forgotten := time.Duration(r.memory.forgotten.Load())
	return forgotten > 0 && r.Steady().Sub(r.Began)-age < forgotten
}

// Continuous reports whether this server has neither joined a replica set nor dropped requests since it started.
func (r *Replica) Continuous() bool { return !r.memory.interrupted.Load() }

// firstAttempt returns when a request was first sent, and the current time, both in the ring's agreed time. It reports
// false if the sender or this server does not know that time. A time in the future comes from a wrong clock, and would
// hide for how long the request has been in flight.
func (r *Replica) firstAttempt(issued int64, age time.Duration) (first, now time.Time, ok bool) {
	if issued == 0 {
		return first, now, false
	}
	now, ok = r.Agreed()
	ok = ok && issued <= now.Add(r.Config.MaxClockAhead).UnixMilli()
	return time.UnixMilli(min(issued, now.Add(-age).UnixMilli())), now, ok // the age does not depend on any wall clock
}

// IssuedAfter is like SentAfter, for a request that has a kv.Op.Issued. It returns false if that time is unknown.
func (r *Replica) IssuedAfter(issued int64, age time.Duration) (kv.Version, bool) {
	first, _, ok := r.firstAttempt(issued, age)
	first = first.Add(-2 * r.Config.MaxClockAhead)
	if !ok || first.UnixMilli() <= 0 {
		return kv.Version{}, false
	}
	return kv.Version{Time: hlc.WallOf(first)}, true
}

// withoutOld returns the records of a bulk copy whose requests may still be retried. Millions of older requests would
// displace all others, and this server would be a witness for no key. The age of a record depends on clocks, so the
// server does stop being a witness for earlier requests in the key ranges of the records that it omits.
func (r *Replica) withoutOld(records []kv.Record) (recent []kv.Record) {
	now := r.Clock.Wall()
	isOld := func(rec *kv.Record) bool { return rec.Version.Time+hlc.SpanOf(RequestMemory+RequestDelay) < now }
	var marked *kv.Promise
	for i := range records {
		if rec := &records[i]; isOld(rec) && (marked == nil || !marked.Arc.Contains(rec.Place)) {
			marked = r.Promises.At(rec.Place)
			r.memory.joined(marked.Arc, r.Steady().Sub(r.Began))
		}
	}
	if marked == nil {
		return records
	}
	for i := range records {
		if !isOld(&records[i]) {
			recent = append(recent, records[i])
		}
	}
	return recent
}
