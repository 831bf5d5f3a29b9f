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

// contacts holds what a server knows about other servers, and its own network coordinate.
type contacts struct {
	RosterSize atomic.Int32  // len(roster.nodes), which the data path reads without mu
	reports    atomic.Uint32 // counts the updates of roster
	coordinate atomic.Uint64 // position.Coordinate(), also read without mu

	mu       sync.Mutex
	known    []string                    // server addresses, the most recently seen last; copy-on-write
	pending  [2][]ring.Ref               // lists not yet merged into known; see Remember
	failed   []string                    // the addresses in known that do not respond, the earliest failure first
	trimmed  int                         // len(known) after the last call of forgetReplaced
	awaited  map[uint64]func(kv.Arrival) // response callbacks of recursive queries, by query number
	roster   Roster
	position vivaldi.Position // zero until the first round trip to a server with a coordinate
}

// move updates this server's network coordinate, given a round-trip time to another server and that server's
// coordinate.
func (c *contacts) move(rtt time.Duration, to kv.Coordinate, direction uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.position == (vivaldi.Position{}) {
		c.position = vivaldi.Newcomer
	}
	c.position = c.position.Observe(rtt, to, direction)
	c.coordinate.Store(uint64(c.position.Coordinate()))
}

// recall adds addresses that the server knew before a restart.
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

// Remember records the addresses of the given ring members, except this server's own address. It keeps the slice, so
// the caller must not modify it afterward.
//
// The addresses are merged into known lazily, because most servers in a large simulation never read them.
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

// merged returns known with the pending addresses added. The caller must hold mu.
func (c *contacts) merged(own string) (known []string) {
	known = c.known
	for _, refs := range c.pending {
		known = withAddrs(known, refs, own)
	}
	return known
}

// rememberAddr records the address of a server that may not be in the ring.
func (c *contacts) rememberAddr(addr, own string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known = withAddrs(c.known, []ring.Ref{{Addr: addr}}, own)
}

// setFailed records whether the server at addr has stopped responding.
func (c *contacts) setFailed(addr string, failed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch i := slices.Index(c.failed, addr); {
	case !failed && i >= 0:
		c.failed = slices.Delete(c.failed, i, i+1)
	case failed && i < 0 && len(c.failed) < maxKnown && slices.Contains(c.known, addr):
		c.failed = append(c.failed, addr)
	}
}

// forgetReplaced drops the address of one failed server for each address that is new since the last call. Otherwise
// churn would fill the list with dead servers, and most checks would call those. An isolated server learns no new
// address, so it forgets none. The function listed reports the servers that are back in the ring, and must not block.
func (c *contacts) forgetReplaced(listed func(addr string) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = slices.DeleteFunc(c.failed, func(addr string) bool { return listed(addr) || !slices.Contains(c.known, addr) })
	if n := min(len(c.known)-c.trimmed, len(c.failed)-keepFailed); n > 0 && c.trimmed > 0 {
		c.known = slices.DeleteFunc(slices.Clone(c.known), func(addr string) bool { return slices.Contains(c.failed[:n], addr) })
		c.failed = slices.Delete(c.failed, 0, n)
	}
	c.trimmed = len(c.known)
}

// addToRoster adds the nodes of a server that gossip reports as alive to the routing table.
func (c *contacts) addToRoster(nodes []ring.Ref, capacity int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roster.add(nodes, capacity)
	c.reports.Add(1)
	c.RosterSize.Store(int32(len(c.roster.nodes)))
}

// removeFromRoster removes the nodes of a server that gossip reports as dead from the routing table.
func (c *contacts) removeFromRoster(nodes []ring.Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.roster.drop(nodes)
	c.reports.Add(1)
	c.RosterSize.Store(int32(len(c.roster.nodes)))
}

// rosterComplete reports whether the routing table has nodes, and has had room for all that gossip has reported.
func (c *contacts) rosterComplete() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.roster.nodes) > 0 && c.roster.outside == 0
}

// Consult runs a query, such as (*Roster).Owners, on the routing table under the lock. It returns nil if the table is
// empty.
func (c *contacts) Consult(question func(*Roster, ring.ID) []ring.Ref, id ring.ID) []ring.Ref {
	if c.RosterSize.Load() == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return question(&c.roster, id)
}

// addresses returns the remembered addresses, which the caller must not modify.
func (c *contacts) addresses(own string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		// Do not store the result. In a simulation of a million servers, the pending lists share memory, whereas each
		// stored result would need memory of its own.
		return c.merged(own)
	}
	c.known = c.merged(own)
	c.pending = [2][]ring.Ref{}
	return c.known
}

// await registers the callback for the response to one of this server's recursive queries.
func (c *contacts) await(number uint64, deliver func(kv.Arrival)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.awaited == nil {
		c.awaited = make(map[uint64]func(kv.Arrival))
	}
	c.awaited[number] = deliver
}

// arrived unregisters a query and returns its callback. It returns nil if the query is unknown or already answered.
func (c *contacts) arrived(number uint64) (deliver func(kv.Arrival)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	deliver = c.awaited[number]
	delete(c.awaited, number)
	return deliver
}
