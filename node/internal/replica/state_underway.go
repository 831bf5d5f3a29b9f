package replica

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/chordkv/chord/ring"
)

// Underway tracks which keys have a write in flight at the owner. During such a write, the owner's store may show a
// record that no majority has yet, or lack one that other replicas already show. A read must then not rely on the
// owner's store alone.
//
// Keys whose ring positions have the same last 14 bits share a counter. A collision only sends a read down the slower
// path. The high 32 bits of a counter count the writes that have begun, and the low 32 bits count those in flight.
type Underway struct {
	blocks [64]atomic.Pointer[[256]atomic.Uint64] // allocated on first use, to keep idle servers small
}

// begun increments both halves of a counter.
const begun = 1<<32 + 1

func (u *Underway) find(at ring.ID) (block *atomic.Pointer[[256]atomic.Uint64], i int) {
	n := binary.BigEndian.Uint16(at[len(at)-2:])
	return &u.blocks[n>>8%64], int(n & 0xff)
}

// Begin registers a write of the key at a ring position. It must be called before any store gets the record.
func (u *Underway) Begin(at ring.ID) {
	block, i := u.find(at)
	if block.Load() == nil {
		block.CompareAndSwap(nil, new([256]atomic.Uint64))
	}
	block.Load()[i].Add(begun)
}

// End records that a write has ended. Either a majority that includes this server has stored the record, or the write
// has failed.
func (u *Underway) End(at ring.ID) {
	block, i := u.find(at)
	block.Load()[i].Add(^uint64(0))
}

// Mark returns a value that changes whenever a write of the key at a ring position begins, and reports whether no such
// write is in flight. A reader calls Mark before and after it reads the store, like the reader of a seqlock.
func (r *Replica) Mark(at ring.ID) (mark uint64, quiet bool) {
	requests := r.answeredRequests.Load()
	if requests == nil {
		return 0, true
	}
	if block, i := requests.Underway.find(at); block.Load() != nil {
		mark = block.Load()[i].Load()
	}
	return mark, uint32(mark) == 0
}
