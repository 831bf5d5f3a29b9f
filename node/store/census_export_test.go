package store

import "context"

// TakeCensus counts the records if the store has no census.
func (p *Pebble) TakeCensus() error { return p.takeCensus(context.Background()) }

// DiscardCensus makes the store forget its census.
func (p *Pebble) DiscardCensus() error { return p.discardCensus() }

// BlocksVisited returns how many table blocks the store has read, from its cache or from the disk.
func (p *Pebble) BlocksVisited() int64 {
	m := p.db.Metrics().BlockCache
	return m.Hits + m.Misses
}
