package resp

import "strings"

// evictsAnyKey reports whether the selected database is a cache, in which no key is guaranteed to stay. That is never
// the case while the servers disagree on whether the database is bounded.
func (s *session) evictsAnyKey() bool {
	b, bounded := s.door.keys.Bound(s.db)
	return bounded && strings.HasPrefix(b.Policy, "allkeys-")
}

// seesMemory reports whether the client may count the keys that the figures of eviction cover.
func (s *session) seesMemory() bool {
	_, bounded := s.door.keys.Bound(s.db)
	return s.visitor.ReadsAll() || bounded && s.visitor.Lists(s.db)
}

// eviction returns what INFO reports as used_memory, maxmemory, maxmemory_policy and evicted_keys. If the selected
// database is bounded, they describe that database. Its size is extrapolated from the keys that this server owns.
// A client that may not count the keys which these figures cover gets only the policy.
func (s *session) eviction() (used, limit int64, policy string, evicted int64) {
	b, bounded := s.door.keys.Bound(s.db)
	switch {
	case !bounded && s.seesMemory():
		used, limit = s.door.memory()
		return used, limit, "noeviction", 0
	case !bounded:
		return 0, 0, "noeviction", 0
	case !s.seesMemory():
		return 0, 0, b.Policy, 0
	}
	if b.Share > 0 {
		used = int64(float64(b.Used) / float64(b.Share) * float64(b.Bytes))
	}
	return used, b.Bytes, b.Policy, b.Evicted
}
