package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/ring"
)

// memorySpan records since when this server knows all requests that it was sent for a key. Times count from the
// server's start. They are kept for each key range, because a failover makes a server join some replica sets at the
// very moment when its memory of the others is needed.
type memorySpan struct {
	interrupted atomic.Bool // since does not return 0 for all keys

	mu         sync.Mutex
	everywhere time.Duration // applies to all keys
	joins      []setJoin     // oldest first
}

// setJoin is the moment at which the server joined the replica set of a key range.
type setJoin struct {
	arc ring.Arc
	at  time.Duration
}

// maxJoins limits memorySpan.joins. A join that is dropped from the list counts for all keys.
const maxJoins = 256

// joined notes that the server's memory of a key range begins now.
func (m *memorySpan) joined(arc ring.Arc, now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interrupted.Store(true)
	m.joins = append(m.joins, setJoin{arc, now})
	if len(m.joins) > maxJoins {
		m.everywhere = max(m.everywhere, m.joins[0].at)
		m.joins = slices.Delete(m.joins, 0, 1)
	}
}

// dropped notes that the server has forgotten requests from before a time.
func (m *memorySpan) dropped(before time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if before > m.everywhere {
		m.interrupted.Store(true)
		m.everywhere = before
	}
}

// since returns when the server's memory of the key at a place begins.
func (m *memorySpan) since(at ring.ID) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	since := m.everywhere
	for _, j := range m.joins {
		if j.at > since && j.arc.Contains(at) {
			since = j.at
		}
	}
	return since
}
