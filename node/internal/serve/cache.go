package serve

import "github.com/chordkv/chord/node/kv"

// evictable reports whether a key belongs to a database with a size bound, so that it may be evicted. See kv.Cache.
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
