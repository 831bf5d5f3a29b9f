package store

import "time"

// maxRoomWait is far below the default timeout of a batch's RPC, so that a slow flush does not interrupt a copy.
const maxRoomWait = 500 * time.Millisecond

// makeRoomForTables waits until Pebble's queue of memtables has room, and reports whether it has.
//
// Pebble appends ingested tables to that queue if they overlap a memtable. If the queue is full, Pebble instead waits
// for a flush inside its commit pipeline, which stops every write, promise and sync of the store. A joining server is
// prone to that: the first memtables of a store are so small that they fill the queue without starting a flush, and
// each ingestion can add two entries.
//
// The caller holds the fence, so no other batch takes the room. A memtable that fills up still can, which only costs time.
func (p *Pebble) makeRoomForTables() bool {
	timeout := time.NewTimer(maxRoomWait)
	defer timeout.Stop()
	for {
		m := p.db.Metrics()
		if m.MemTable.Count < maxMemTables {
			return true
		}
		if m.Flush.NumInProgress == 0 { // Each request adds a memtable, and too many of those stall writes.
			if _, err := p.db.AsyncFlush(); err != nil {
				return false
			}
		}
		select {
		case <-p.fence.flushed:
		case <-timeout.C:
			return false
		}
	}
}
