package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/ring"
)

// memorySpan records, for each key, the time since which this server remembers every request (see witness.go). All
// times are measured from the server's start.
//
// When the server joins the replica set of a key range, the time is reset only for that range. A failover causes such
// joins, and it also causes retries for keys that the server already stores. If a join reset the time for all keys, the
// server could not be a witness for those retries.
type memorySpan struct {
	interrupted atomic.Bool  // the time of at least one key is later than the server's start
	forgotten   atomic.Int64 // the time.Duration before which the request table has dropped entries

	mu         sync.Mutex
	everywhere time.Duration // applies to all keys
	joins      []setJoin     // oldest first
}

// setJoin is the moment at which the server joined the replica set of a key range.
type setJoin struct {
	arc ring.Arc
	at  time.Duration
}

// maxJoins limits memorySpan.joins. When a join is dropped from the list, its time applies to all keys.
const maxJoins = 256

// joined notes that the server has just joined the replica set of a key range, and may have missed earlier requests.
func (m *memorySpan) joined(arc ring.Arc, now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interrupted.Store(true)
	m.joins = slices.DeleteFunc(m.joins, func(j setJoin) bool {
		covered := j.arc == arc || slices.Equal(j.arc.Overlap(arc), []ring.Arc{j.arc})
		return covered && j.at <= now
	})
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
	m.forgotten.Store(max(m.forgotten.Load(), int64(before)))
}

// since returns the time from which the server knows all requests for the key at a ring position.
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
