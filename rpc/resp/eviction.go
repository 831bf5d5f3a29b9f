package resp

// eviction returns what INFO reports as used_memory, maxmemory, maxmemory_policy and evicted_keys.
func (s *session) eviction() (used, limit int64, policy string, evicted int64) {
	used, limit = s.door.memory()
	return used, limit, "noeviction", 0
}
