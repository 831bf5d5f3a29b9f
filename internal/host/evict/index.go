package evict

import (
	"hash/maphash"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	shards = 256
	// halfLife is how many times the number of keys must be inserted before an idle key's use count is halved.
	halfLife = 4
)

// index describes the records of one database in the local store.
type index struct {
	policy Policy
	seed   maphash.Seed
	shards [shards]shard
	arcs   atomic.Pointer[[]ring.Arc]

	// clock counts inserted keys. It measures age without reading the time, and stops while nothing has to be evicted.
	clock      atomic.Uint32
	records    atomic.Int64 // including those that other servers own
	used       atomic.Int64 // bytes of the owned records
	candidates atomic.Int64

	pagesMu  sync.Mutex
	pages    map[collection.ID]*ownedPages
	headless map[collection.ID]bool // collections with owned pages whose head has gone; each counts as a candidate
}

type shard struct {
	mu         sync.Mutex
	arcs       []ring.Arc       // that entry.owned refers to
	candidates map[string]entry // owned keys that the policy may evict
	others     map[string]entry
}

type entry struct {
	size    int64
	expires int64
	place   ring.ID
	head    collection.ID // zero unless the record is the head of a large collection
	usage
	owned, page bool
}

// usage is how recently and how often a key was used.
type usage struct {
	last  uint32 // index.clock
	count uint8
}

func newIndex(policy Policy) *index {
	x := &index{policy: policy, seed: maphash.MakeSeed(), pages: make(map[collection.ID]*ownedPages), headless: make(map[collection.ID]bool)}
	x.arcs.Store(new([]ring.Arc))
	for i := range x.shards {
		x.shards[i].candidates, x.shards[i].others = make(map[string]entry), make(map[string]entry)
	}
	return x
}

// lock returns the shard of a key, locked.
func (x *index) lock(key []byte) *shard {
	s := &x.shards[maphash.Bytes(x.seed, key)%shards]
	s.mu.Lock()
	return s
}

// find returns a key's entry and the map that holds it, which is nil if there is no entry.
func (s *shard) find(key []byte) (entry, map[string]entry) {
	if e, ok := s.candidates[string(key)]; ok {
		return e, s.candidates
	}
	if e, ok := s.others[string(key)]; ok {
		return e, s.others
	}
	return entry{}, nil
}

// placeOf returns the ring position of a key, or false if the key is not in the index.
func (x *index) placeOf(key []byte) (ring.ID, bool) {
	s := x.lock(key)
	defer s.mu.Unlock()
	e, in := s.find(key)
	return e.place, in != nil
}

// refresh makes a key's entry match the store. It reads the store under the shard's lock, so the last of several
// concurrent writes always prevails. An unreadable record counts as absent until repair has rewritten it.
func (x *index) refresh(store node.Store, place ring.ID, key []byte) {
	s := x.lock(key)
	defer s.mu.Unlock()
	e, in := s.find(key)
	if in != nil {
		old := e
		defer x.count(key, &old, -1) // last, so that the budget never sees space that is not free
		delete(in, string(key))
	}
	r, ok, err := store.GetAt(place, key)
	exists := err == nil && ok && !r.Tombstone
	var head collection.ID
	if exists && r.Form != node.Plain {
		head, _ = collection.OfValue(r.Value)
	}
	if e.head != head && e.head != (collection.ID{}) {
		x.markHeadless(e.head)
	}
	if e.head = head; !exists {
		return
	}
	if in == nil {
		x.clock.Add(1)
	}
	_, e.page = collection.OfPage(key)
	e.place, e.size, e.expires, e.last = place, sizeOf(key, r.Value, r.Manifest), r.Expires, x.clock.Load()
	x.insert(s, key, e)
}

func (x *index) insert(s *shard, key []byte, e entry) {
	e.owned = contains(s.arcs, e.place)
	if x.count(key, &e, +1); x.isCandidate(&e) {
		s.candidates[string(key)] = e
	} else {
		s.others[string(key)] = e
	}
}

func (x *index) isCandidate(e *entry) bool {
	return e.owned && !e.page && x.policy.mayEvict(e.expires)
}

// count adds an entry to the totals, or subtracts it if sign is -1.
func (x *index) count(key []byte, e *entry, sign int64) {
	if x.records.Add(sign); !e.owned {
		return
	}
	if x.used.Add(sign * e.size); x.isCandidate(e) {
		x.candidates.Add(sign)
	}
	if id, page := collection.OfPage(key); page {
		x.countPage(id, key, sign*e.size)
	}
}

func (x *index) ownedArcs() []ring.Arc { return *x.arcs.Load() }

// setOwned changes the key ranges that the server owns. Calls must not overlap.
func (x *index) setOwned(arcs []ring.Arc) {
	for i := range x.shards {
		s := &x.shards[i]
		s.mu.Lock()
		s.arcs = arcs
		for _, in := range []map[string]entry{s.candidates, s.others} {
			for key, e := range in {
				if e.owned != contains(arcs, e.place) {
					x.count([]byte(key), &e, -1)
					delete(in, key)
					x.insert(s, []byte(key), e)
				}
			}
		}
		s.mu.Unlock()
	}
	x.arcs.Store(&arcs)
}

// touch records a use of a key.
func (x *index) touch(key []byte) {
	s := x.lock(key)
	defer s.mu.Unlock()
	if e, in := s.find(key); in != nil {
		now := x.clock.Load()
		if next := (usage{last: now, count: min(x.decayed(e.usage, now), math.MaxUint8-1) + 1}); next != e.usage {
			e.usage = next
			in[string(key)] = e
		}
	}
}

// age returns how many keys were inserted since the last use. A use may be later than now.
func (u usage) age(now uint32) uint32 {
	if age := now - u.last; age < math.MaxUint32-1<<24 {
		return age
	}
	return 0
}

// decayed returns the use count, reduced for the time that the key has been idle.
func (x *index) decayed(u usage, now uint32) uint8 {
	return u.count >> (int64(u.age(now)) / (halfLife * max(x.records.Load(), 1)))
}

// candidate is a key that may be evicted. Keys with lower scores are evicted first.
type candidate struct {
	key string
	entry
	score uint64
}

// sample overwrites buffer with n random candidates that have not expired at the given time, or with all of them if
// there are fewer. It also reports whether it has passed over an expired key.
func (x *index) sample(buffer []candidate, n int, nowMillis int64) (list []candidate, expired bool) {
	list = slices.Grow(buffer[:0], int(min(int64(n), x.candidates.Load())))
	now, first := x.clock.Load(), rand.IntN(shards)
	// Taking whole shards is as random as taking single keys, but would hold a large shard's lock for too long.
	each := max(n/16, 1)
	if int64(n) >= x.candidates.Load() {
		each = n
	}
	for i := 0; i < shards && len(list) < n; i++ {
		s := &x.shards[(first+i)%shards]
		s.mu.Lock()
		end := min(len(list)+each, n)
		for key, e := range s.candidates { // starts at a random position
			if len(list) == end {
				break
			}
			if e.expires == 0 || e.expires > nowMillis {
				list = append(list, candidate{key, e, x.score(&e, now)})
			} else {
				expired = true
			}
		}
		s.mu.Unlock()
	}
	return list, expired
}

func (x *index) score(e *entry, now uint32) uint64 {
	recency := uint64(math.MaxUint32 - e.age(now))
	switch x.policy {
	case AllKeysLFU, VolatileLFU:
		return uint64(x.decayed(e.usage, now))<<32 | recency
	case AllKeysRandom, VolatileRandom:
		return rand.Uint64()
	case VolatileTTL:
		return uint64(e.expires)
	}
	return recency
}

// unchanged reports whether a candidate has been neither used nor written since it was sampled.
func (x *index) unchanged(c *candidate) bool {
	s := x.lock([]byte(c.key))
	defer s.mu.Unlock()
	return s.candidates[c.key] == c.entry
}
