package serve

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/chordkv/chord/internal/base/keyindex"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// cell holds the state of one key at the start of a turn, and what the turn does with the key.
type cell struct {
	kv.Record      // has Place and Key even if the key has no record
	committed bool // the record is known to be committed and, if it has expired, a quorum knows that too
	expired   bool // the value had expired when the turn read it

	spare        bool // the value is charged to the budget for spare values; see values.go
	droppedBytes int  // the length of the value, if the turn has dropped it to save memory

	refused bool         // a single-key write has been refused because of the record
	chain   *commit      // the single-key writes of the turn, or nil
	write   *kv.Op       // the change by a program or a transaction, or nil
	version kv.Version   // for write, if the Runner has asked for it in advance
	next    *kv.Record   // the record that results from write
	table   receiptTable // the decoded receipts, or nil until they are needed
}

// visible returns the record as a client sees it.
func (c *cell) visible() kv.Record {
	r := c.Record
	if c.expired {
		r.Tombstone, r.Value = true, nil
	}
	return r
}

// found reports whether the key had a value when the turn read it.
func (c *cell) found() bool { return c.Exists() && !c.expired }

// latest returns the record that the next single-key write replaces.
func (c *cell) latest() *kv.Record {
	if c.chain != nil {
		return &c.chain.records[len(c.chain.records)-1]
	}
	return &c.Record
}

// valueBytes returns the length of the value, even if it has been dropped.
func (c *cell) valueBytes() int { return len(c.Value) + c.droppedBytes }

func (c *cell) dropValue() { c.Value, c.droppedBytes = nil, len(c.Value) }

// maxScanned is the number of cells up to which a linear search is cheaper than an index.
const maxScanned = 64

// cellIndex finds the cells of a turn.
type cellIndex struct {
	hints [maxScanned]byte // of the keys of the first cells, so that a search need not visit each cell
	byKey keyindex.Index   // empty while there are few cells
}

// hintOf returns a cheap hash of a key. The keys of a hash tag usually differ in their last bytes.
func hintOf(key []byte) byte {
	hint := byte(len(key))
	for _, b := range key[max(len(key)-4, 0):] {
		hint = 31*hint + b
	}
	return hint
}

// find returns the cell of a key, or nil if the turn has not used the key.
func (t *turn) find(key []byte) *cell {
	if len(t.cells) > maxScanned {
		i, found := t.byKey.Find(key, func(i int) []byte { return t.cells[i].Key })
		if !found {
			return nil
		}
		return t.cells[i]
	}
	var hint byte
	if len(t.cells) > 1 {
		hint = hintOf(key)
	}
	for i, c := range t.cells {
		if (i == 0 || t.hints[i] == hint) && bytes.Equal(c.Key, key) {
			return c
		}
	}
	return nil
}

// changed reports whether the turn's journal has a record of a key.
func (t *turn) changed(key []byte) bool {
	c := t.find(key)
	return c != nil && c.next != nil
}

// newCell returns an empty cell, which the caller fills and then passes to keep.
//
// The cell of a hash tag is never stored in the turn, because the next turn's commit may refer to it. Each turn would
// then keep all earlier ones in memory, for as long as the tag stays busy.
func (t *turn) newCell() *cell {
	if len(t.cells) > 0 || t.queue.tagged {
		return new(cell)
	}
	t.inline.cell = cell{}
	return &t.inline.cell
}

// keep adds a cell to the turn.
func (t *turn) keep(c *cell) {
	t.cells = append(t.cells, c)
	switch n := len(t.cells); {
	case n == 1: // most turns have one key, which needs no hint
	case n <= maxScanned:
		t.hints[n-1] = hintOf(c.Key)
	default:
		for _, c := range t.cells[t.byKey.Len():] {
			t.byKey.Append(c.Key)
		}
	}
}

// load fills a cell with the newest record of a key. That is the record in the local store, unless the journal of the
// previous turn has a newer one. If the local record is corrupt, load first restores it from the other replicas.
func (t *turn) load(c *cell, place ring.ID, key []byte) error {
	if err := t.reach(place); err != nil {
		return err
	}
	if t.previous != nil && t.previous.changed(key) && !mutant.OverlapReadsStore.On() {
		return t.loadJournaled(c, t.previous.find(key).next)
	}
	err := t.loadStored(c, place, key)
	if errors.Is(err, kv.ErrCorrupt) {
		c.Place, c.Key = place, key
		return t.commitCell(c, kv.LevelQuorum)
	}
	return err
}

// loadStored fills a cell from the local store.
func (t *turn) loadStored(c *cell, place ring.ID, key []byte) (err error) {
	r := t.server.replica
	if c.Record, err = t.readStored(place, key); err != nil {
		t.keyRange.Node.Refused(t.keyRange, err)
		return err
	}
	c.Place, c.Key = place, key
	c.expired = c.Expires != 0 && r.Clock.Passed(c.Expires) && !mutant.ExpiryIgnored.On()
	// The turn's queue keeps writes out, and the local store has every record that this owner has sent anywhere. A key
	// without a record here therefore has none on any replica.
	c.committed = c.Version.IsZero() || t.server.trusts(t.keyRange, &c.Record)
	return nil
}

// loadJournaled fills a cell from a record that the previous turn has committed in its journal.
func (t *turn) loadJournaled(c *cell, r *kv.Record) error {
	if r.Expires != 0 && t.server.replica.Clock.Passed(r.Expires) {
		// Only a gathered read can tell the replicas of the expiry, and that needs the record in their stores.
		t.queue.stalled = true
		return fmt.Errorf("%w: the key expired before it was written", kv.ErrCondition)
	}
	c.Record, c.committed = *r, true
	return nil
}

// commitCell makes sure that the record of a cell is committed. A reply must not reveal a write that may still be lost,
// and a journal must not build on one (mutant.ProgramReadsUnderway). It waits for a gathered read if necessary.
func (t *turn) commitCell(c *cell, level kv.Level) error {
	if c.committed || (mutant.ProgramReadsUnderway.On() && !c.Version.IsZero()) {
		return nil
	}
	t.yield()
	var q quorumRead
	read, err := t.server.gatherOne(&q, t.keyRange, level, c.Place, c.Key)
	if err != nil {
		return err
	}
	place, key := c.Place, c.Key
	switch err := t.loadStored(c, place, key); {
	case err == replica.ErrDamaged && q.damaged:
		c.Record = q.newest
		c.Place, c.Key = place, key
	case err == replica.ErrDamaged: // The read has relied on the local store.
		c.Place, c.Key = place, key
		return t.commitCell(c, level)
	case err != nil:
		return err
	}
	c.committed = true
	c.expired = c.Expires != 0 && !read.Found // the replicas know the time of the read, but no later one
	return nil
}
