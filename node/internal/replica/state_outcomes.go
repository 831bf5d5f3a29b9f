package replica

import (
	"slices"
	"sync"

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
	mu         sync.Mutex
	young, old map[string]*[]link // by key, sorted by version
	size       int                // the size of young, in links
	began      uint64             // the Version.Time at which young began
}

// link is an outcome and the version that its write replaced. That version is zero at the start of a key's history.
type link struct {
	kv.Outcome
	previous kv.Version
}

const (
	// busyPeriod is how long the log keeps an outcome if it has room. The history of a key with fewer than
	// kv.MaxOutcomes writes in this period reaches back far enough by itself.
	busyPeriod = RequestMemory / 2
	// outcomeGeneration is the number of links in a generation. Both generations together take about 20 MB at most.
	outcomeGeneration = 1 << 17
	linkBytes         = 64
)

// Add logs the history of a record, if the key is busy.
func (l *outcomeLog) Add(r *kv.Record) {
	h := r.History
	if h.Len() < kv.MaxOutcomes || h.At(1).Version.Time+hlc.SpanOf(busyPeriod) < r.Version.Time {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.young == nil || l.size >= outcomeGeneration || r.Version.Time > l.began+hlc.SpanOf(busyPeriod) {
		l.old = l.young
		l.young = make(map[string]*[]link)
		l.size = 0
		l.began = r.Version.Time
	}
	links := l.young[string(r.Key)]
	if links == nil {
		links = new([]link)
		l.young[string(r.Key)] = links
		l.size += 2 + len(r.Key)/linkBytes
	}
	first := 1 // the write before the oldest outcome is unknown
	if n := len(*links); !h.Lost() {
		first = 0
	} else if n > 0 {
		// Usually the previous record was the last one added, so only the outcomes after its own are new.
		for i := kv.MaxOutcomes - 2; i > 0; i-- {
			if h.At(i).Version == (*links)[n-1].Version {
				first = i + 1
				break
			}
		}
	}
	for i := first; i < kv.MaxOutcomes; i++ {
		k := link{Outcome: h.At(i)}
		if i > 0 {
			k.previous = h.At(i - 1).Version
		}
		if at, ok := findLink(*links, k.Version); !ok {
			*links = slices.Insert(*links, at, k)
			l.size++
		}
	}
}

// Trace follows the writes of a key backward from a version, and returns the outcome of the given request. If it does
// not find the request, it returns an outcome without a request, with the version at which it stopped: none of the
// later writes belongs to the request. Trace stops at a gap, and at the first version that is not newer than floor.
func (l *outcomeLog) Trace(key []byte, r kv.RequestID, from, floor kv.Version) kv.Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	for before := (kv.Version{}); from != before; { // records that arrive out of order can alternate between generations
		before = from
		for _, links := range []*[]link{l.young[string(key)], l.old[string(key)]} {
			if links == nil {
				continue
			}
			i, ok := findLink(*links, from)
			for ; ok && i >= 0 && from.Newer(floor); i-- {
				switch k := &(*links)[i]; {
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

// findLink returns the position that the link with a version has, or would have, in a sorted list.
func findLink(links []link, v kv.Version) (at int, ok bool) {
	if n := len(links); n == 0 || v.Newer(links[n-1].Version) {
		return n, false
	}
	return slices.BinarySearchFunc(links, v, func(k link, v kv.Version) int {
		switch {
		case v.Newer(k.Version):
			return -1
		case k.Version.Newer(v):
			return 1
		}
		return 0
	})
}
