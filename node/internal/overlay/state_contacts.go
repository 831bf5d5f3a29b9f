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
	pending  [2][]ring.Ref               // nodes whose addresses known still lacks: few processes ever read them
	awaited  map[uint64]func(kv.Arrival) // what takes the answers to this process's queries, by their numbers
	roster   Roster
	position vivaldi.Position // zero until the first round trip to a process with a coordinate
}

// move adjusts the process's position by a round trip to a process that has told its coordinate.
func (c *contacts) move(rtt time.Duration, to kv.Coordinate, direction uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.position == (vivaldi.Position{}) {
		c.position = vivaldi.Newcomer
	}
	c.position = c.position.Observe(rtt, to, direction)
	c.coordinate.Store(uint64(c.position.Coordinate()))
}

// recall adds addresses that an earlier run knew.
func (c *contacts) recall(addrs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known = slices.Clone(c.known)
	for _, a := range addrs {
		if !slices.Contains(c.known, a) && len(c.known) < maxKnown {
			c.known = append(c.known, a)
		}
	}
}

// Remember remembers the addresses of refs, which are in the ring, except own. Nobody may change refs from then on.
func (c *contacts) Remember(refs []ring.Ref, own string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.pending {
		if c.pending[i] == nil {
			c.pending[i] = refs
			return
		}
	}
	c.known = c.merged(own)
	c.pending = [2][]ring.Ref{refs}
}

// merged returns known with met added to it; the caller holds mu.
func (c *contacts) merged(own string) (known []string) {
	known = c.known
	for _, refs := range c.pending {
		known = withAddrs(known, refs, own)
	}
	return known
}

// rememberAddr remembers the address of a process that may not be in the ring.
func (c *contacts) rememberAddr(addr, own string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known = withAddrs(c.known, []ring.Ref{{Addr: addr}}, own)
}

// addToRoster adds the nodes of a process that is said to be alive to the roster.
func (c *contacts) addToRoster(nodes []ring.Ref, capacity int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roster.add(nodes, capacity)
	c.RosterSize.Store(int32(len(c.roster.nodes)))
}

// removeFromRoster removes the nodes of a process that is said to be dead from the roster.
func (c *contacts) removeFromRoster(nodes []ring.Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roster.drop(nodes)
	c.RosterSize.Store(int32(len(c.roster.nodes)))
}

// Consult asks the roster a question about an identifier.
func (c *contacts) Consult(question func(*Roster, ring.ID) []ring.Ref, id ring.ID) []ring.Ref {
	if c.RosterSize.Load() == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return question(&c.roster, id)
}

// addresses returns the remembered addresses, which the caller must not change.
func (c *contacts) addresses(own string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		// Keep nothing: most of a million processes in one program share the lists in met, and each would get a list of
		// addresses of its own.
		return c.merged(own)
	}
	c.known = c.merged(own)
	c.pending = [2][]ring.Ref{}
	return c.known
}

// await notes a query of this process, and the function that takes its answer.
func (c *contacts) await(number uint64, deliver func(kv.Arrival)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.awaited == nil {
		c.awaited = make(map[uint64]func(kv.Arrival))
	}
	c.awaited[number] = deliver
}

// arrived forgets a query and returns the function that takes its answer; nil if there is no such query, or if it
// was answered before.
func (c *contacts) arrived(number uint64) (deliver func(kv.Arrival)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	deliver = c.awaited[number]
	delete(c.awaited, number)
	return deliver
}
