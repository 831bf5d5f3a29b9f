package client

import "github.com/chordkv/chord/ring"

// A server answers the get of a key that it does not own from the nearest replicas, and that response names no owner. A
// client that only reads would therefore send all its gets to one server, where each costs twice as much. It looks the
// owners up instead. A lookup runs in the background, and learns only owners that the client has reached, so a client
// behind a firewall is not slowed down.

const (
	// readsPerLookup spares a short program the lookup, which costs about as much as that many gets.
	readsPerLookup = 16
	// bytesPerRead is the part of a value that counts as another get.
	bytesPerRead = 16 << 10
)

// noteNearRead counts a get whose response has named no owner, and starts a lookup after a few. Only one runs at a time.
func (c *Client) noteNearRead(id ring.ID, valueBytes int) {
	weight := int64(1 + valueBytes/bytesPerRead)
	reads := c.nearReads.Add(weight)
	if reads < readsPerLookup || reads-weight >= readsPerLookup {
		return
	}
	c.spawn(func() {
		defer c.nearReads.Store(0)
		trace, err := c.Lookup(c.ctx, id, nil)
		if err != nil || !trace.Owner.Arc().Contains(id) {
			_ = c.pause(c.ctx, minRefresh) // it ends early only if the client is closed
			return
		}
		c.learnSuccessors(trace.Owner)
	})
}

// learnSuccessors caches the key ranges that follow that of a virtual node, unless the client knows better.
func (c *Client) learnSuccessors(view ring.View) {
	after := view.Self.ID
	for _, next := range view.Succs {
		s := c.servers.get(next.Addr)
		if s != nil && s.respondedWithin(maxRefresh) && s.failures.Load() == 0 && c.table.lookup(next.ID) == nil {
			c.table.learn(next, ring.Arc{After: after, Through: next.ID})
		}
		after = next.ID
	}
}
