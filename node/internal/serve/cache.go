package serve

import (
	"errors"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
)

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

// evicts reports whether a record belongs to a database that evicts keys to keep the stores from filling.
func (s *Server) evicts(key, value []byte) bool {
	cache := s.Disposer()
	return cache != nil && cache.Evicts(key, value)
}

// retryIfCache replaces a rejection for lack of space with an error after which the sender retries, if eviction can
// free that space. The retry has the same request ID, so the caller must not record the request as refused.
func (j *job) retryIfCache(err error) error {
	if !errors.Is(err, kv.ErrStoreFull) || errors.Is(err, kv.ErrUnknown) || !j.server.evicts(j.Key, j.Value) {
		return err
	}
	if j.server.replica.Requests().RefusedAsFull(j.Request) { // only a new request ID can succeed
		return err
	}
	return errlike.New(kv.ErrNoRoute, "eviction has not freed space in time: %v", err)
}

// evictForReplicas asks the kv.Cache to free space for records that full replicas have rejected. Those replicas cannot
// do that themselves, because only the owner of a key evicts it. reserve is true if the records may use the reserve.
func (s *Server) evictForReplicas(records []kv.Record, reserve bool) {
	cache := s.Disposer()
	if cache == nil {
		return
	}
	var bytes int64
	for i := range records {
		// A tombstone does not count, because each eviction could then cause another. Writes that drain another database
		// add nothing, and must not empty the caches.
		if r := &records[i]; !r.Tombstone && (!reserve || s.evicts(r.Key, r.Value)) {
			bytes += int64(r.Size())
		}
	}
	cache.ReplicasFull(bytes)
}
