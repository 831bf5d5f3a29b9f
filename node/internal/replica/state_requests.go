package replica

import (
	"sync"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// requests remembers the versions that recent requests were assigned, so that a retried write is not applied twice. The
// zero version means that the request's condition did not hold. Each shard holds two generations of requests, and drops
// the older one when the younger one is full.
//
// The struct also holds the other state that only writes need. It is allocated on first use, because most servers in a
// large simulation never see a write.
type requests struct {
	Underway Underway
	Outcomes outcomeLog
	shards   [requestShards]requestShard
}

type requestShard struct {
	mu    sync.Mutex
	table requestTable
	begun uint64 // when the younger generation began
	// turned is called when the older generation is dropped, with the time before which requests are now forgotten. It
	// returns the current time.
	turned func(dropped uint64) (now uint64)
}

const (
	requestShards     = 64
	requestGeneration = 4096 // requests per shard and generation: 262,144 to 524,288 in all, 19 MB at most
)

// Add remembers the version of a request.
func (w *requests) Add(r kv.RequestID, v kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(r, v)
}

// learn is like Add, but does nothing if the request is already known with that version. It reports whether it was.
func (w *requests) learn(r kv.RequestID, v kv.Version) (known bool) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, _ := s.table.get(r); earlier == v {
		return true
	}
	s.add(r, v)
	return false
}

// Prefetch makes the next call for a request cheaper. A batch calls it for all its requests before it uses the first,
// so that their CPU cache misses overlap.
func (w *requests) Prefetch(r kv.RequestID) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table.prefetch(r)
}

// refusedAsFull is the version recorded for a request that a full store has rejected. No later attempt of that request
// may be applied.
var refusedAsFull = kv.Version{Origin: 1}

// Claim assigns version v to a request, unless an earlier attempt already has a version. It returns the version to use,
// and reports whether that version is from an earlier attempt.
func (w *requests) Claim(r kv.RequestID, v kv.Version) (kv.Version, bool) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, _ := s.table.get(r); !earlier.IsZero() {
		return earlier, true
	}
	s.add(r, v)
	return v, false
}

// Refuse records that a request's condition did not hold. If an attempt of the request already has a version, Refuse
// records nothing and returns false.
func (w *requests) Refuse(r kv.RequestID) bool {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, _ := s.table.get(r); !earlier.IsZero() {
		return false
	}
	s.add(r, kv.Version{})
	return true
}

// RefuseAsFull records that a request was rejected because the store was full. The argument discarded is the version of
// the rejected attempt, which no replica has stored. If the request is known with a different version, nothing changes.
func (w *requests) RefuseAsFull(r kv.RequestID, discarded kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, ok := s.table.get(r); !ok || earlier == discarded {
		s.add(r, refusedAsFull)
	}
}

// RefusedAsFull reports whether RefuseAsFull has recorded the request.
func (w *requests) RefusedAsFull(r kv.RequestID) bool {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	v, _ := s.table.get(r)
	return v == refusedAsFull
}

// Forget removes a request from the table, but only if the request has the given version. The caller guarantees that no
// replica has stored that version. A later attempt of the request can then still be applied.
func (w *requests) Forget(r kv.RequestID, discarded kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table.remove(r, discarded)
}

// Find returns the version that a request was assigned, and reports whether the request is known. The version is zero
// if the request was rejected.
func (w *requests) Find(r kv.RequestID) (kv.Version, bool) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	v, known := s.table.get(r)
	if v == refusedAsFull {
		v = kv.Version{}
	}
	return v, known
}

func (w *requests) shard(r kv.RequestID) *requestShard { return &w.shards[r[0]%requestShards] }

// add implements requests.Add. The caller must hold mu.
func (s *requestShard) add(r kv.RequestID, v kv.Version) {
	if s.table.full() {
		s.table.turn()
		s.begun = s.turned(s.begun)
	}
	s.table.set(r, v)
}

const (
	// RequestMemory is how long after its first attempt a request may be retried. For this long after an election, a
	// request that is unknown to the new owner may already have been sent to the previous owner.
	RequestMemory = time.Minute
	// RequestDelay is the longest time that a write without a kv.Op.Issued is assumed to be in flight, including any
	// time for which a server is paused.
	RequestDelay = 10 * time.Second
)
