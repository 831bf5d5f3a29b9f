package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/internal/contract/bulk"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// corruption is the damage on a host's disk. As in a store.Pebble, a corrupt block stays hidden until the server reads
// it, and digests count its records until then. The records are then removed, and the block's key range is lost.
type corruption struct {
	hidden   []corruptBlock
	lost     []ring.Arc
	found    []ring.Arc    // every block that was found, in order
	salvaged time.Duration // when the last of those has been removed from the disk
}

type corruptBlock struct {
	arc     ring.Arc
	records []node.Entry  // the other records of arc are in other tables, and survive
	salvage time.Duration // how long its removal takes
	// cachedBy is the server that has the records in its cache, if any. Only a scan by that server meets the block.
	cachedBy *node.Process
}

func (c *corruption) clone() corruption {
	return corruption{slices.Clone(c.hidden), slices.Clone(c.lost), slices.Clone(c.found), c.salvaged}
}

// lostArcs returns the key ranges in which the host's server knows that it has lost records.
func (h *Host) lostArcs() []ring.Arc {
	if h.traits == nil {
		return nil
	}
	return h.traits.corruption.lost
}

// discover turns the hidden blocks that a read has met into lost key ranges, and reports whether there were any.
func (h *Host) discover(met func(*corruptBlock) bool) bool {
	c := &h.trait().corruption
	var hidden []corruptBlock
	for _, b := range c.hidden {
		if !met(&b) {
			hidden = append(hidden, b)
			continue
		}
		h.syncAll()                  // the list of lost ranges is written to the log
		_, _ = h.mem.Drop(b.records) // a store in memory never fails
		c.lost, c.found = append(slices.Clip(c.lost), b.arc), append(c.found, b.arc)
		c.salvaged = max(c.salvaged, h.w.now+b.salvage)
		h.w.options.corrupted(h, b.records)
	}
	found := len(hidden) < len(c.hidden)
	c.hidden = hidden
	return found
}

// corruptibleDisk is the store of a server in a scenario with corruption. The checks use the plain disk, so their reads
// discover nothing.
type corruptibleDisk struct {
	contract.Store
	h *Host
}

func (d corruptibleDisk) touch(at ring.ID) {
	d.h.discover(func(b *corruptBlock) bool { return b.cachedBy != d.h.process && b.arc.Contains(at) })
}

func (d corruptibleDisk) discoverAmong(records []node.Record) bool {
	return d.h.discover(func(b *corruptBlock) bool {
		return slices.ContainsFunc(records, func(r node.Record) bool { return b.arc.Contains(r.Place) })
	})
}

// hides reports whether the block that was found last is still on the disk at a position. Listings then skip the
// records of other tables there too.
func (d corruptibleDisk) hides(at ring.ID) bool {
	c := &d.h.trait().corruption
	return d.h.w.now < c.salvaged && c.found[len(c.found)-1].Contains(at)
}

// GetAt implements contract.Store.
func (d corruptibleDisk) GetAt(at ring.ID, key []byte) (node.Record, bool, error) {
	d.touch(at)
	lost := arcset.Contains(d.Lost(), at)
	r, ok, err := d.Store.GetAt(at, key)
	if lost && !ok {
		return node.Record{}, false, fmt.Errorf("%w: the key may have been in a corrupt block", node.ErrCorrupt)
	}
	return r, ok, err
}

// VersionAt implements contract.Store.
func (d corruptibleDisk) VersionAt(at ring.ID, key []byte) (node.Version, error) {
	d.touch(at)
	return d.Store.VersionAt(at, key)
}

// Apply implements contract.Store.
func (d corruptibleDisk) Apply(records []node.Record) ([]node.Version, error) {
	for i := range records {
		d.touch(records[i].Place)
	}
	return d.Store.Apply(records)
}

// Replace implements contract.Store.
func (d corruptibleDisk) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	for i := range records {
		d.touch(records[i].Place)
	}
	return d.Store.Replace(records, stored)
}

// List implements contract.Store.
func (d corruptibleDisk) List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error) {
	entries, err := d.Store.List(arc, from, limit)
	met := d.h.discover(func(b *corruptBlock) bool {
		return slices.ContainsFunc(entries, func(e node.Entry) bool { return b.arc.Contains(e.Place) })
	})
	if met {
		return d.List(arc, from, limit)
	}
	readable := slices.DeleteFunc(slices.Clone(entries), func(e node.Entry) bool { return d.hides(e.Place) })
	if len(entries) < limit || len(readable) == limit {
		return readable, err
	}
	rest, err := d.List(arc, entries[limit-1].Cursor(), limit-len(readable))
	return append(readable, rest...), err
}

// ReadBatch implements contract.Store.
func (d corruptibleDisk) ReadBatch(arc ring.Arc, from node.Cursor, limit bulk.Limit) ([]node.Record, error) {
	records, err := d.Store.ReadBatch(arc, from, limit)
	if met := d.discoverAmong(records); met {
		return d.ReadBatch(arc, from, limit)
	}
	return records, err
}

// Digest implements contract.Store. Only the records at the ends of a key range are read.
func (d corruptibleDisk) Digest(arcs []ring.Arc) ([]node.Summary, error) {
	d.h.discover(func(b *corruptBlock) bool {
		return slices.ContainsFunc(arcs, func(a ring.Arc) bool { return b.arc.Contains(a.After) || b.arc.Contains(a.Through) })
	})
	return d.Store.Digest(arcs)
}

// Lost implements node.Store.
func (d disk) Lost() []ring.Arc { return d.h.lostArcs() }

// BeginRefill implements contract.Store.
func (d disk) BeginRefill(arc ring.Arc) (contract.RefillMark, error) {
	d.h.discover(func(b *corruptBlock) bool { return len(b.arc.Overlap(arc)) > 0 })
	c := &d.h.trait().corruption
	if d.h.w.now < c.salvaged {
		return 0, fmt.Errorf("%w: key range %v still contains unreadable data", node.ErrCorrupt, arc)
	}
	return contract.RefillMark(len(c.found)), d.Writable() // the removal of a block needs space
}

// EndRefill implements contract.Store.
func (d disk) EndRefill(part ring.Arc, since contract.RefillMark) error {
	if arcset.Overlaps(d.h.trait().corruption.found[since:], part) {
		return fmt.Errorf("%w: key range %v has lost more records since the refill began", node.ErrCorrupt, part)
	}
	return d.Refilled(part)
}

// Refilled implements node.Store.
func (d disk) Refilled(arc ring.Arc) error {
	c := &d.h.trait().corruption
	d.h.syncAll()
	c.lost = arcset.Without(c.lost, arc)
	return nil
}
