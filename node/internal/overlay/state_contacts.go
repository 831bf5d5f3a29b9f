package overlay

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/ring/vivaldi"
)

// contacts is what a process knows of other processes, and of its own position among them.
type contacts struct {
	RosterSize atomic.Int32  // len(roster.nodes), which the data path reads without mu
	coordinate atomic.Uint64 // the coordinate of position, for the same reason

	mu       sync.Mutex
	known    []string                    // addresses of processes, the latest seen last; replaced, never changed in place
	met      [2][]ring.Ref               // nodes whose addresses known still lacks: few processes ever read them
	awaited  map[uint64]func(kv.Arrival) // what takes the answers to this process's queries, by their numbers
	roster   Roster
	position vivaldi.Position // zero until the first round trip to a process with a coordinate
}

// move adjusts the process's position by a round trip to a process that has told its coordinate.
func (m *contacts) move(rtt time.Duration, to kv.Coordinate, direction uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.position == (vivaldi.Position{}) {
		m.position = vivaldi.Newcomer
	}
	m.position = m.position.Observe(rtt, to, direction)
	m.coordinate.Store(uint64(m.position.Coordinate()))
}

// recall adds addresses that an earlier run knew.
func (m *contacts) recall(addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known = slices.Clone(m.known)
	for _, a := range addrs {
		if !slices.Contains(m.known, a) && len(m.known) < maxKnown {
			m.known = append(m.known, a)
		}
	}
}

// Remember remembers the addresses of refs, which are in the ring, except own. Nobody may change refs from then on.
func (m *contacts) Remember(refs []ring.Ref, own string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.met {
		if m.met[i] == nil {
			m.met[i] = refs
			return
		}
	}
	m.known, m.met = m.folded(own), [2][]ring.Ref{refs}
}

// folded returns known with met added to it; the caller holds mu.
func (m *contacts) folded(own string) (known []string) {
	known = m.known
	for _, refs := range m.met {
		known = withAddrs(known, refs, own)
	}
	return known
}

// hear remembers the address of a process that may not be in the ring.
func (m *contacts) hear(addr, own string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.known = withAddrs(m.known, []ring.Ref{{Addr: addr}}, own)
}

// enrol adds the nodes of a process that is said to be alive to the roster.
func (m *contacts) enrol(nodes []ring.Ref, capacity int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roster.add(nodes, capacity)
	m.RosterSize.Store(int32(len(m.roster.nodes)))
}

// strike removes the nodes of a process that is said to be dead from the roster.
func (m *contacts) strike(nodes []ring.Ref) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roster.drop(nodes)
	m.RosterSize.Store(int32(len(m.roster.nodes)))
}

// Consult asks the roster a question about an identifier.
func (m *contacts) Consult(question func(*Roster, ring.ID) []ring.Ref, id ring.ID) []ring.Ref {
	if m.RosterSize.Load() == 0 {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return question(&m.roster, id)
}

// acquaintances returns the remembered addresses, which the caller must not change.
func (m *contacts) acquaintances(own string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.known == nil {
		// Keep nothing: most of a million processes in one program share the lists in met, and each would get a list of
		// addresses of its own.
		return m.folded(own)
	}
	m.known, m.met = m.folded(own), [2][]ring.Ref{}
	return m.known
}

// await notes a query of this process, and the function that takes its answer.
func (m *contacts) await(number uint64, deliver func(kv.Arrival)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.awaited == nil {
		m.awaited = make(map[uint64]func(kv.Arrival))
	}
	m.awaited[number] = deliver
}

// arrived forgets a query and returns the function that takes its answer; nil if there is no such query, or if it
// was answered before.
func (m *contacts) arrived(number uint64) (deliver func(kv.Arrival)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	deliver = m.awaited[number]
	delete(m.awaited, number)
	return deliver
}
