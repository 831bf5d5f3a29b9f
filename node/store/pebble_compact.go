package store

import (
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// compactions is a scheduler that runs as many concurrent compactions as Pebble allows. Pebble's own scheduler does the
// same, but polls the limit ten times per second, which would cause most of the wake-ups of an idle server. The limit
// changes only through flushes and compactions, so this scheduler checks it when one of them ends.
//
// Pebble holds its own lock when it calls TrySchedule and UpdateGetAllowedWithoutPermission. Those methods must
// therefore not call Schedule or GetWaitingCompaction, which take the same lock.
type compactions struct {
	db pebble.DBForCompaction

	granting sync.Mutex // serializes calls of grant
	helpers  sync.WaitGroup

	mu      sync.Mutex
	running int
	closed  bool
	paused  *time.Timer // nil unless compactions wait; see backOff
}

var (
	_ pebble.CompactionScheduler   = (*compactions)(nil)
	_ pebble.CompactionGrantHandle = (*compactions)(nil)
)

// Register implements pebble.CompactionScheduler; it is called before anything else.
func (c *compactions) Register(_ int, db pebble.DBForCompaction) { c.db = db }

// Unregister waits until the scheduler has stopped calling the database. It may be called twice.
func (c *compactions) Unregister() {
	c.mu.Lock()
	c.closed = true
	if c.paused != nil {
		c.paused.Stop()
	}
	c.mu.Unlock()
	c.helpers.Wait()
	c.granting.Lock() // a compaction that has just ended may still be in grant
	defer c.granting.Unlock()
}

// TrySchedule permits a compaction if there is capacity. Otherwise grant starts the compaction later.
func (c *compactions) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasCapacity() {
		return false, nil
	}
	c.running++
	return true, c
}

// hasCapacity reports whether another compaction may start. The caller holds mu.
func (c *compactions) hasCapacity() bool {
	return !c.closed && c.paused == nil && c.running < c.db.GetAllowedWithoutPermission()
}

// UpdateGetAllowedWithoutPermission is called after a flush.
func (c *compactions) UpdateGetAllowedWithoutPermission() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasCapacity() {
		c.helpers.Go(c.grant)
	}
}

// Done is called at the end of each compaction.
func (c *compactions) Done() {
	c.mu.Lock()
	c.running--
	c.mu.Unlock()
	c.grant()
}

// corruptionPause is how long no compaction starts after one has met a corrupt block or a disk error.
const corruptionPause = 250 * time.Millisecond

// backOff pauses compactions. Pebble retries the compaction of a corrupt table of level 0 at once, and on a full disk no
// salvage can end that.
func (c *compactions) backOff() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.paused != nil {
		return
	}
	c.paused = time.AfterFunc(corruptionPause, func() {
		c.mu.Lock()
		c.paused = nil
		c.mu.Unlock()
		c.grant()
	})
}

// grant starts waiting compactions until there is no capacity left.
func (c *compactions) grant() {
	c.granting.Lock()
	defer c.granting.Unlock()
	for {
		c.mu.Lock()
		free := c.hasCapacity()
		c.mu.Unlock()
		if !free {
			return
		}
		waiting, _ := c.db.GetWaitingCompaction()
		if !waiting {
			return
		}
		started := c.db.Schedule(c)
		if !started {
			return
		}
		c.mu.Lock()
		c.running++
		c.mu.Unlock()
	}
}

// Started implements pebble.CompactionGrantHandle. It does nothing, like the two methods below, because the scheduler
// does not throttle compactions. (PaceFS does.)
func (c *compactions) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (c *compactions) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (c *compactions) CumulativeStats(pebble.CompactionGrantHandleStats) {}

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
	for began := time.Now(); p.space.NearlyFull() && p.sublevels() >= minSublevels && time.Since(began) < maxBacklogWait; {
		time.Sleep(10 * time.Millisecond)
	}
}

// pauseTableStats sleeps if it is called from the goroutine with which Pebble collects the statistics of its tables.
// That goroutine retries an unreadable table at once, and would occupy a processor for as long as the table has the
// only copy of its records. Flushes and compactions report their errors through the same callback, but hold the
// database's lock meanwhile, and only the stack tells them apart.
func pauseTableStats() {
	if strings.Contains(string(debug.Stack()), "scanReadStateTableStats") {
		time.Sleep(corruptionPause)
	}
}
