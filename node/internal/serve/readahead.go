package serve

import (
	"github.com/chordkv/chord/internal/contract/readahead"
	"github.com/chordkv/chord/ring"
)

// This file lets the disk reads of a batch overlap; see package readahead. A round does not read ahead for its turns,
// because one slow read must not delay other queues.

// readAhead prepares for reading the keys of some jobs.
func (s *Server) readAhead(jobs []*job) {
	s.replica.ReadAhead(readahead.Records, len(jobs), func(i int) (ring.ID, []byte) { return jobs[i].place, jobs[i].Key })
}

// runUncached is run for a batch that may have to wait for the disk.
func (b *nearBatch) runUncached() {
	huge, bytes := b.splitHuge()
	b.server.replica.ReadAhead(readahead.Records, len(b.reads), func(n int) (ring.ID, []byte) {
		return b.reads[n].place, b.ops[b.reads[n].index].Key
	})
	b.run()
	if huge != nil {
		huge.runHuge(bytes)
	}
}

// ReadAhead lets the Runner announce n keys that it will probably get. A key may be nil.
func (v view) ReadAhead(n int, keyAt func(i int) []byte) {
	v.server.replica.ReadAhead(readahead.Records, n, func(i int) (ring.ID, []byte) {
		key := keyAt(i)
		if key == nil || !v.covers(key) || v.find(key) != nil {
			return ring.ID{}, nil
		}
		return v.placeOf(key), key
	})
}
