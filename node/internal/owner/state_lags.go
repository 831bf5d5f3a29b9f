package owner

import (
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// lags holds what a virtual node knows about the records of each of its replicas. See lag.go.
//
// Unlike missedWrites, which counts records under one ballot, it outlasts a re-election, and it distrusts a replica
// that has missed nothing but has not been compared.
type lags struct {
	mu  sync.Mutex
	all []lag
}

// lag is the state of one replica. Its slices are never modified, so a copy can be read without the lock.
type lag struct {
	kv.Member
	verified []ring.Arc // where the replica is in sync
	prepared []ring.Arc // where it has been sent all records, but is not in the replica set yet
	unfilled []ring.Arc // where it rejects requests, because it lacks the records of the ballot
	setbacks uint64     // counts the events that invalidate a running comparison

	excused      []ring.Arc // where it was in sync until it rejected a write during a renewal; see renewalTime
	excusedUntil time.Time
}

// inSync reports whether operators should see the replica as in sync in a key range.
func (l *lag) inSync(arc ring.Arc, now time.Time) bool {
	return covers(l.verified, arc) || now.Before(l.excusedUntil) && covers(slices.Concat(l.verified, l.excused), arc)
}

// entry returns the state of a replica, which it creates if necessary. The caller must hold mu.
func (s *lags) entry(m kv.Member) *lag {
	for i := range s.all {
		if l := &s.all[i]; l.Is(m) {
			l.Addr = m.Addr
			return l
		}
	}
	s.all = append(s.all, lag{Member: m})
	return &s.all[len(s.all)-1]
}

// of returns the state of a replica.
func (s *lags) of(m kv.Member) lag {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.all, func(l lag) bool { return l.Is(m) }); i >= 0 {
		return s.all[i]
	}
	return lag{}
}

// begin returns the state of a replica at the start of a comparison.
func (s *lags) begin(m kv.Member) lag {
	s.mu.Lock()
	defer s.mu.Unlock()
	return *s.entry(m)
}

// compared records a complete comparison, given the result of begin. Only a member of the replica set is sent writes,
// so no other server can be in sync.
func (s *lags) compared(before lag, arc ring.Arc, member bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.entry(before.Member)
	switch {
	case !member:
		l.prepared = append(arcset.Without(l.prepared, arc), arc)
	case l.setbacks == before.setbacks:
		l.verified = append(arcset.Without(l.verified, arc), arc)
		l.excused = arcset.Without(l.excused, arc)
	}
}

// miss records that a replica lacks some records. If excusedUntil is not zero, a replica that was in sync is still
// reported as such until then.
func (s *lags) miss(m kv.Member, arc ring.Arc, excusedUntil time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.entry(m)
	switch {
	case excusedUntil.IsZero():
		l.excused = nil
	case covers(l.verified, arc):
		l.excused, l.excusedUntil = append(arcset.Without(l.excused, arc), arc), excusedUntil
	}
	l.verified = arcset.Without(l.verified, arc)
	l.setbacks++
}

// setFilled records whether a replica has the records of the owner's ballot in a key range.
func (s *lags) setFilled(m kv.Member, arc ring.Arc, filled bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.entry(m)
	l.unfilled = arcset.Without(l.unfilled, arc)
	if !filled {
		l.unfilled = append(l.unfilled, arc)
	}
}

// reset discards what is known about the records of the server at addr in a key range. It reports whether the node has
// any state for that server.
func (s *lags) reset(addr string, arc ring.Arc) (known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.all {
		if l := &s.all[i]; l.Addr == addr {
			l.verified, l.excused, l.prepared = arcset.Without(l.verified, arc), arcset.Without(l.excused, arc), arcset.Without(l.prepared, arc)
			l.setbacks++
			known = true
		}
	}
	return known
}

// retain removes the state of all servers except the given ones.
func (s *lags) retain(members []kv.Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(l lag) bool { return !kv.Has(members, l.Member) })
}
