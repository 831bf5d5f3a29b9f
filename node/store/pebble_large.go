package store

import (
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"

	"github.com/chordkv/chord/node/kv"
)

// This file limits the memory that Pebble needs for large records.

const (
	// largeBytes is the size from which a record or a batch counts as large.
	largeBytes = 256 << 10
	// minSublevels is a depth of level 0 at which Pebble is certain to compact it.
	minSublevels = 4
	// maxLevel0Wait ends the wait of a write if compactions fail.
	maxLevel0Wait = 2 * time.Second
)

// awaitLevel0 delays the write of a record of that size while level 0 has many sublevels. Every iterator and compaction
// holds a block of each sublevel in memory, and a block is as large as its largest record. Pebble's own limit of 100
// sublevels suits small records, but would let one iterator take all the memory of a server.
func (p *Pebble) awaitLevel0(recordBytes int) {
	if recordBytes < largeBytes {
		return
	}
	limit := max(int(usualMemTables*p.opts.MemTableBytes)/recordBytes, minSublevels)
	for began := time.Now(); p.sublevels() >= limit && time.Since(began) < maxLevel0Wait; {
		time.Sleep(10 * time.Millisecond)
	}
}

func (p *Pebble) sublevels() int { return int(p.db.Metrics().Levels[0].Sublevels) }

// newBatch returns a batch for the records in slots. Pebble doubles a batch's buffer as it grows, and keeps the buffer of
// a large batch until the flush, so a large batch gets its size in advance.
func (p *Pebble) newBatch(records []kv.Record, slots []slot) *pebble.Batch {
	size := 0
	for _, s := range slots {
		r := &records[s.record]
		size += encodedBytes(r) + 4*len(r.Key) + 256 // the key is also in the journal, and twice in the time index
	}
	b := p.db.NewBatch()
	if size >= largeBytes {
		// NewBatchWithSize would round the size up to a power of two.
		_ = b.SetRepr(make([]byte, batchrepr.HeaderLen, size)) // an empty batch is valid
	}
	return b
}
