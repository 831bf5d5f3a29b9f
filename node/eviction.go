package node

import (
	"context"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

type (
	// Cache bounds the size of some keys by evicting them; see Events.Cache.
	Cache = kv.Cache
	// ServeFunc executes operations on keys that the server owns; see Cache.
	ServeFunc = kv.ServeFunc
)

// OwnedArcs returns the key ranges for which this server is the elected owner. They do not overlap.
func (p *Process) OwnedArcs() (arcs []ring.Arc) {
	if p.owner == nil {
		return nil
	}
	for _, e := range p.owner.Ranges.All() {
		arcs = append(arcs, e.Arc)
	}
	return arcs
}

// ExpireSome removes one batch of expired values from the store without waiting for the periodic sweep. It reports
// whether there may be more.
func (p *Process) ExpireSome() (more bool) {
	if p.replica == nil {
		return false
	}
	return p.replica.ExpireSome()
}

// PurgeEvicted purges the oldest tombstones of a cache without waiting for Config.TombstoneGrace, and
// returns their number. It does nothing unless Events.Cache is the server's own eviction. A retry that such a tombstone
// may have stopped then fails with ErrForgotten.
func (p *Process) PurgeEvicted(ctx context.Context) int {
	if p.owner == nil {
		return 0
	}
	return p.owner.PurgeEarly(ctx)
}
