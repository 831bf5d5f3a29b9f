package activity

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/ring"
)

// Protocol is the way in which an operation has reached a server.
type Protocol uint8

// The protocols. Embedded is for a Go program that contains the server.
const (
	Redis Protocol = iota
	Memcached
	GRPC
	Embedded
	protocols
)

// String returns the protocol's name in lower case.
func (p Protocol) String() string { return [...]string{"redis", "memcached", "grpc", "embedded"}[p] }

// Key is a key as its client knows it.
type Key struct {
	Database    int // negative for a key that Chord uses internally
	Name        []byte
	SingleShard bool // all keys of the database share one tag
}

const (
	// windowSeconds is how many complete seconds a Snapshot covers.
	windowSeconds = 5
	// samplesPerStep is the number of samples after which the sampling probability is halved. Each second starts with a
	// probability of 1. A quiet server therefore counts every key, and a million keys cost fewer than 6,000 samples.
	samplesPerStep = 512
)

// Tracker records the activity of one server. It is safe for concurrent use. A nil *Tracker records nothing.
type Tracker struct {
	started time.Time
	split   func(stored []byte) Key
	// random chooses the samples. Taking every nth key instead would miss keys of a workload that repeats a pattern.
	random func() uint32

	seconds [windowSeconds + 2]second // the window, the current second, and one that can be reset during a Snapshot
	slowest [slowestPeriods + 1]period

	lifetime lifetime
}

// second holds the operations that finished in one second.
type second struct {
	number  atomic.Int64  // counted from 1 at the Tracker's start
	mask    atomic.Uint32 // one key in mask+1 is sampled
	latency [protocols]histogram

	mu         sync.Mutex
	samples    int
	keys, tags sketch
}

// New returns a Tracker that starts at the given time. split translates a key in the ring into the client's key.
func New(now time.Time, split func(stored []byte) Key) *Tracker {
	return &Tracker{started: now, split: split, random: rand.Uint32}
}

// secondOf returns the number of the second that contains a time.
func (t *Tracker) secondOf(now time.Time) int64 {
	return max(int64(now.Sub(t.started)/time.Second), 0) + 1
}

// Batch stands for operations that have finished together. Its methods add details about them. The zero Batch records
// nothing.
type Batch struct {
	t        *Tracker
	second   *second
	number   int64
	took     time.Duration
	protocol Protocol
	size     int
}

// Finished counts operations that have each taken the same time and have ended now.
func (t *Tracker) Finished(protocol Protocol, ops Ops, took time.Duration, now time.Time) Batch {
	n, bucket := ops.Reads+ops.Writes, bucketOf(took)
	if t == nil || n == 0 {
		return Batch{}
	}
	if ops.Reads > 0 {
		t.lifetime.reads[bucket].Add(uint64(ops.Reads))
	}
	if ops.Writes > 0 {
		t.lifetime.writes[bucket].Add(uint64(ops.Writes))
	}
	if ops.Failed > 0 {
		t.lifetime.failed.Add(uint64(ops.Failed))
	}
	number := t.secondOf(now)
	s := &t.seconds[number%int64(len(t.seconds))]
	if s.number.Load() != number && !s.begin(number) {
		return Batch{}
	}
	s.latency[protocol][bucket].Add(uint32(n))
	return Batch{t: t, second: s, number: number, took: took, protocol: protocol, size: n}
}

// begin reuses s for a later second. It reports false if the caller is so late that s has already moved past it.
func (s *second) begin(number int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.number.Load() < number {
		for p := range s.latency {
			s.latency[p].reset()
		}
		s.keys.reset()
		s.tags.reset()
		s.samples = 0
		s.mask.Store(0)
		s.number.Store(number)
	}
	return s.number.Load() == number
}

// Stored reports that an operation of the batch has used a key, given as it is stored in the ring. Internal keys and
// keys with an empty name are ignored.
func (b *Batch) Stored(key []byte) {
	if weight := b.sample(); weight > 0 {
		b.second.add(b.t.split(key), weight)
	}
}

// Key reports that an operation of the batch has used a key.
func (b *Batch) Key(key Key) {
	if weight := b.sample(); weight > 0 {
		b.second.add(key, weight)
	}
}

// sample returns how many keys the next one stands for, or 0 if it is to be skipped.
func (b *Batch) sample() uint64 {
	if b.t == nil {
		return 0
	}
	mask := b.second.mask.Load()
	if b.t.random()&mask != 0 {
		return 0
	}
	return uint64(mask) + 1
}

func (s *second) add(key Key, weight uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.samples++; s.samples%samplesPerStep == 0 {
		s.mask.Store(s.mask.Load()<<1 | 1)
	}
	if key.Database < 0 || len(key.Name) == 0 {
		return
	}
	s.keys.add(key.Database, key.Name, weight)
	if key.SingleShard {
		s.tags.add(key.Database, nil, weight)
	} else if tag := ring.Tag(key.Name); len(tag) < len(key.Name) {
		s.tags.add(key.Database, tag, weight)
	}
}
