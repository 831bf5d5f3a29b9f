package serve

import "github.com/chordkv/chord/node/kv"

// cached reports whether a key may be evicted; see kv.Cache.
func (s *Server) evictable(key []byte) bool {
	return s.Events.Cache != nil && s.Events.Cache.Bounded(key)
}

// checkGrowth returns an error if a program's write adds data to a key for which the kv.Cache has no space.
func (s *Server) checkGrowth(write *kv.Op) error {
	if s.Events.Cache == nil || write.Kind != kv.OpPut || write.Shrinks {
		return nil
	}
	return s.Events.Cache.CheckGrowth(write)
}
