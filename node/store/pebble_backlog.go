package store

import "time"

const (
	// bulkBytes is the size from which a change may have to wait for compactions.
	bulkBytes = 64 << 10
	// maxBacklogWait is far below the timeout of an RPC, so that the sender only slows down.
	maxBacklogWait = 250 * time.Millisecond
)

// awaitBacklog delays a large change while compactions are behind and the free space is close to the reserve. A replica
// that catches up can write faster than it compacts. Its level 0 would then fill the disk with replaced records, and
// the store would reject the writes of clients. A store that is already full does not wait, because its compactions
// may be failing.
func (p *Pebble) awaitBacklog(bytes int) {
	if bytes < bulkBytes {
		return
	}
	for began := time.Now(); p.space.nearlyFull() && p.sublevels() >= minSublevels && time.Since(began) < maxBacklogWait; {
		time.Sleep(10 * time.Millisecond)
	}
}
