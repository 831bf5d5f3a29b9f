package direct

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/zeebo/xxh3"
)

// changes remembers an upper bound on the sequence number of each key's last batch. Keys share slots. A slot has the
// highest number of its keys in its upper 56 bits, and a Bloom filter of those keys in its lower 8 bits.
type changes []atomic.Uint64

const filterBits = 8

// newChanges provides about two slots for each small record of a full memtable. About 3% of the unchanged keys then
// appear changed.
func newChanges(memTableBytes int64) changes { return make(changes, max(memTableBytes/128, 1)) }

func (c changes) bytes() int64 { return 8 * int64(len(c)) }

// slot returns a key's slot, and its two bits in that slot's filter.
func (c changes) slot(key []byte) (*atomic.Uint64, uint64) {
	h := xxh3.Hash(key)
	first := h & 7
	second := (first + 1 + (h>>3&0xffff)%7) & 7
	return &c[(h>>32)*uint64(len(c))>>32], 1<<first | 1<<second
}

// last returns a sequence number. The key's last batch is not later than that, or is in the current list.
func (c changes) last(key []byte) uint64 {
	slot, bits := c.slot(key)
	if state := slot.Load(); state&bits == bits {
		return state >> filterBits
	}
	return 0
}

// record notes a batch with the given sequence number. It forgets the slot's other keys if their batches are not later
// than listed, which must come from a published list. Whoever sees the slot afterward will load that list or a newer
// one, and thus find those batches.
func (c changes) record(key []byte, number, listed uint64) {
	slot, bits := c.slot(key)
	for done := false; !done; {
		old := slot.Load()
		state := max(old>>filterBits, number)<<filterBits | bits
		if old>>filterBits > listed {
			state |= old & (1<<filterBits - 1)
		}
		done = slot.CompareAndSwap(old, state)
	}
}

// Committed reports a batch that Pebble has applied. The argument is the result of Batch.Repr from before the commit,
// because Pebble takes the memory of a large batch away. The commit writes the sequence number into that memory.
func (r *Reader) Committed(batch []byte) {
	var listed uint64
	if list := r.list.Load(); list != nil {
		listed = list.flushed
	}
	number := uint64(batchrepr.ReadSeqNum(batch))
	for ops := batchrepr.Read(batch); len(ops) > 0; {
		kind, key, _, _, err := ops.Next()
		single := kind == pebble.InternalKeyKindSet || kind == pebble.InternalKeyKindDelete
		if err != nil || !single || number == 0 {
			resume := r.Suspend()
			resume()
			return
		}
		if r.serves(key) {
			r.changes.record(key, number, listed)
		}
	}
}

// suspension is the state of the changes that Committed does not cover.
type suspension struct {
	running int    // changes that have not ended
	events  uint64 // counts the beginnings and ends of changes
	forget  bool   // the loaded indexes may differ from their files
}

// Suspend must precede every change that is not reported to Committed, and the caller must call resume afterward. The
// Reader answers again once such changes have paused for a while.
func (r *Reader) Suspend() (resume func()) {
	r.suspend(func(s *suspension) { s.running++ })
	return func() { r.suspend(func(s *suspension) { s.running-- }) }
}

// Opened must be called as soon as the database is open. Pebble flushes what it replays from its logs, but can leave a
// large batch in memory. The newest memtable is always empty.
func (r *Reader) Opened(db *pebble.DB) {
	if db.Metrics().MemTable.Count > 1 {
		resume := r.Suspend()
		resume()
	}
}

// Forget makes the Reader load all indexes again before it answers. After corruption, an intact copy of an index in
// memory would show records that Pebble cannot read.
func (r *Reader) Forget() { r.suspend(func(s *suspension) { s.forget = true }) }

func (r *Reader) suspend(change func(*suspension)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.suspension)
	r.suspension.events++
	r.list.Store(nil)
	r.wake()
}

func (r *Reader) suspended() suspension {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.suspension
}

// publish makes a list current, unless a suspension has begun since the last one was settled.
func (r *Reader) publish(list *tableList) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.suspension.events == r.settled {
		r.list.Store(list)
	}
}
