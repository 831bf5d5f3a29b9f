package replica

import (
	"bytes"
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// requests remembers which versions the latest requests were given, zero where a condition did not hold, so that a
// retried write is not applied twice. It holds two generations of requests, and drops the older one when the younger
// is full. The latches are here because they, too, are for writes only: most processes of a million see none.
type requests struct {
	Underway Underway
	Outcomes outcomeLog
	shards   [requestShards]requestShard
	latches  [requestShards]env.Latch
}

type requestShard struct {
	mu         sync.Mutex
	young, old requestTable
	busy       map[kv.RequestID]running          // the requests of which an attempt is being executed
	earliest   int64                             // no attempt in busy has an earlier deadline
	begun      uint64                            // when the younger generation began
	turned     func(dropped uint64) (now uint64) // called when the older generation is dropped: the requests from before dropped are forgotten
}

// running is an attempt that is being executed.
type running struct {
	place    ring.ID
	deadline int64    // see kv.Op.Deadline
	waiting  []func() // to call when the attempt has ended
}

const (
	requestShards     = 64
	requestGeneration = 4096 // requests per shard and generation: 262,144 to 524,288 in all, 19 MB at most
)

// Enter starts an attempt of a request for the key at a place. It reports false while another attempt is running.
func (w *requests) Enter(r kv.RequestID, place ring.ID, deadline int64) bool {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, busy := s.busy[r]; busy {
		return false
	}
	if s.busy == nil {
		s.busy = make(map[kv.RequestID]running)
	}
	deadline = cmp.Or(deadline, math.MaxInt64)
	s.busy[r] = running{place: place, deadline: deadline}
	s.earliest = min(s.earliest, deadline)
	return true
}

// Leave ends what Enter has begun.
func (w *requests) Leave(r kv.RequestID) {
	s := w.shard(r)
	s.mu.Lock()
	waiting := s.busy[r].waiting
	delete(s.busy, r)
	s.mu.Unlock()
	for _, wake := range waiting {
		wake()
	}
}

// WhenLeft calls wake, at once or later, when no message of a request is being carried out.
func (w *requests) WhenLeft(r kv.RequestID, wake func()) {
	s := w.shard(r)
	s.mu.Lock()
	attempt, busy := s.busy[r]
	if busy {
		attempt.waiting = append(attempt.waiting, wake)
		s.busy[r] = attempt
	}
	s.mu.Unlock()
	if !busy {
		wake()
	}
}

// Overdue returns the requests for the key at a place whose running attempts have a deadline before now.
func (w *requests) Overdue(place ring.ID, now int64) (overdue []kv.RequestID) {
	for i := range w.shards {
		overdue = w.shards[i].appendOverdue(overdue, place, now)
	}
	return overdue
}

func (s *requestShard) appendOverdue(list []kv.RequestID, place ring.ID, now int64) []kv.RequestID {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.earliest >= now {
		return list
	}
	s.earliest = math.MaxInt64
	for _, r := range slices.SortedFunc(maps.Keys(s.busy), func(a, b kv.RequestID) int { return bytes.Compare(a[:], b[:]) }) {
		attempt := s.busy[r]
		s.earliest = min(s.earliest, attempt.deadline)
		if attempt.deadline < now && attempt.place == place {
			list = append(list, r)
		}
	}
	return list
}

// Add remembers the version of a request.
func (w *requests) Add(r kv.RequestID, v kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(r, v)
}

// refusedAsFull is the version recorded for a request that a full store has rejected. No later attempt of that request
// may be applied.
var refusedAsFull = kv.Version{Origin: 1}

// Claim gives a request a version, unless it has one. It returns the version that counts, and whether that is an
// earlier one.
func (w *requests) Claim(r kv.RequestID, v kv.Version) (kv.Version, bool) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, _ := s.find(r); !earlier.IsZero() {
		return earlier, true
	}
	s.add(r, v)
	return v, false
}

// Refuse notes that the condition of a request did not hold. It reports false if the request has been given a version.
func (w *requests) Refuse(r kv.RequestID) bool {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, _ := s.find(r); !earlier.IsZero() {
		return false
	}
	s.add(r, kv.Version{})
	return true
}

// RefuseAsFull notes that there was no room for the record of a request, unless the request has been given a version
// other than vain, which is known to have come to nothing.
func (w *requests) RefuseAsFull(r kv.RequestID, discarded kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier, ok := s.find(r); !ok || earlier == discarded {
		s.add(r, refusedAsFull)
	}
}

// RefusedAsFull reports whether that was noted.
func (w *requests) RefusedAsFull(r kv.RequestID) bool {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	v, _ := s.find(r)
	return v == refusedAsFull
}

// Forget notes that a version of a request has come to nothing, though the request may still take effect.
func (w *requests) Forget(r kv.RequestID, discarded kv.Version) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.young.remove(r, discarded)
	s.old.remove(r, discarded)
}

// Find returns the version that a request was given, zero if the request was refused.
func (w *requests) Find(r kv.RequestID) (kv.Version, bool) {
	s := w.shard(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	v, known := s.find(r)
	if v == refusedAsFull {
		v = kv.Version{}
	}
	return v, known
}

func (w *requests) shard(r kv.RequestID) *requestShard { return &w.shards[r[0]%requestShards] }

// add is requests.Add; the caller holds mu.
func (s *requestShard) add(r kv.RequestID, v kv.Version) {
	if s.young.full() {
		s.young, s.old = s.old, s.young
		s.young.clear()
		s.begun = s.turned(s.begun)
	}
	s.young.set(r, v)
}

// find is requests.Find; the caller holds mu.
func (s *requestShard) find(r kv.RequestID) (kv.Version, bool) {
	v, ok := s.young.get(r)
	if !ok {
		v, ok = s.old.get(r)
	}
	return v, ok
}

// Latch returns the latch of a key.
func (w *requests) Latch(key []byte) *env.Latch {
	h := uint32(2166136261) // FNV-1a
	for _, b := range key {
		h = (h ^ uint32(b)) * 16777619
	}
	return &w.latches[(h^h>>16)%requestShards]
}

const (
	// RequestMemory is for how long after it was sent first a request may come again. For as long after a node has
	// become the owner of a range, a request that is new to it may have been sent to another owner before.
	RequestMemory = time.Minute
	// RequestDelay is how long a write without a kv.Op.Issued is assumed to be in flight at most, including the time for
	// which a server hangs.
	RequestDelay = 10 * time.Second
)
