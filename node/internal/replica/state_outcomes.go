package replica

import (
	"hash/crc32"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/hlc"
	"github.com/chordkv/chord/node/kv"
)

// outcomeLog keeps the outcomes that have dropped out of the histories of busy keys. A busy key overwrites its
// kv.History in milliseconds, whereas the retry of a write arrives seconds later if the owner hangs.
//
// Each outcome is stored with the version of the write before it. Versions are unique, so following these links from a
// record visits exactly the writes that the record was built on. Writes that an election has discarded are never
// visited, and a write that this server has missed shows as a gap. The log is therefore safe to lose or to truncate.
//
// The log has two generations, and drops the older one when the younger one is full or older than busyPeriod.
type outcomeLog struct {
	shards [outcomeShards]outcomeShard
	size   atomic.Int64  // the size of the younger generation, in links
	ends   atomic.Uint64 // the Version.Time after which the younger generation is too old
	blocks blockPool
}

// outcomeShard holds the links of some keys. All shards share one budget, because a single key may need all of it.
type outcomeShard struct {
	mu         sync.Mutex
	young, old map[string]*linkList
}

const (
	// busyPeriod is how long the log keeps an outcome if it has room. The history of a key with fewer than
	// kv.MaxOutcomes writes in this period reaches back far enough by itself.
	busyPeriod = RequestMemory / 2
	// outcomeGeneration is the number of links in a generation. Both generations together take about 20 MB at most.
	outcomeGeneration = 1 << 17
	outcomeShards     = 16
)

// Add logs the history of a record, if the key is busy.
func (l *outcomeLog) Add(r *kv.Record) {
	h := r.History
	if h.Len() < kv.MaxOutcomes || h.At(1).Version.Time+hlc.SpanOf(busyPeriod) < r.Version.Time {
		return
	}
	if l.mustTurn(r.Version.Time) {
		l.turn(r.Version.Time)
	}
	s := l.shard(r.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	links := s.young[string(r.Key)]
	if links == nil {
		links = new(linkList)
		s.young[string(r.Key)] = links
		l.size.Add(int64(2 + len(r.Key)/linkBytes))
	}
	for i := firstToLog(h, links); i < kv.MaxOutcomes; i++ {
		k := link{Outcome: h.At(i)}
		if i > 0 {
			k.previous = h.At(i - 1).Version
		}
		at, logged := links.find(k.Version)
		if logged {
			continue
		}
		if links.full() {
			links.blocks = append(links.blocks, l.blocks.get())
			l.size.Add(blockLinks)
		}
		links.insert(at, k)
	}
}

// firstToLog returns the index of the first outcome of a full history that a key's list may lack.
func firstToLog(h kv.History, links *linkList) int {
	if !h.Lost() {
		return 0
	}
	if links.n > 0 {
		// Usually the previous record was the last one added, so only the outcomes after its own are new.
		last := links.at(links.n - 1).Version
		for i := kv.MaxOutcomes - 2; i > 0; i-- {
			if h.At(i).Version == last {
				return i + 1
			}
		}
	}
	return 1 // the write before the oldest outcome is unknown
}

func (l *outcomeLog) shard(key []byte) *outcomeShard {
	return &l.shards[crc32.ChecksumIEEE(key)%outcomeShards]
}

// mustTurn reports whether a record with the given Version.Time needs a new generation. The first record does.
func (l *outcomeLog) mustTurn(now uint64) bool {
	return l.size.Load() >= outcomeGeneration || now >= l.ends.Load()
}

// turn drops the older generation and starts a new one, unless a concurrent call has just done so.
func (l *outcomeLog) turn(now uint64) {
	for i := range l.shards {
		l.shards[i].mu.Lock()
		defer l.shards[i].mu.Unlock()
	}
	if !l.mustTurn(now) {
		return
	}
	for i := range l.shards {
		s := &l.shards[i]
		s.young, s.old = make(map[string]*linkList), s.young
	}
	l.blocks.turn()
	l.size.Store(0)
	l.ends.Store(now + hlc.SpanOf(busyPeriod) + 1)
}

// Trace follows the writes of a key backward from a version, and returns the outcome of the given request. If it does
// not find the request, it returns an outcome without a request, with the version at which it stopped: none of the
// later writes belongs to the request. Trace stops at a gap, and at the first version that is not newer than floor.
func (l *outcomeLog) Trace(key []byte, r kv.RequestID, from, floor kv.Version) kv.Outcome {
	s := l.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	for before := (kv.Version{}); from != before; { // records that arrive out of order can alternate between generations
		before = from
		for _, links := range []*linkList{s.young[string(key)], s.old[string(key)]} {
			if links == nil {
				continue
			}
			i, ok := links.find(from)
			for ; ok && i >= 0 && from.Newer(floor); i-- {
				switch k := links.at(i); {
				case k.Version != from: // a write that was discarded, or one before a gap
					ok = k.Version.Newer(from)
				case k.Request == r:
					return k.Outcome
				case from.Newer(k.previous): // always true, unless a peer has sent a malformed history
					from = k.previous
				}
			}
		}
	}
	return kv.Outcome{Version: from}
}
