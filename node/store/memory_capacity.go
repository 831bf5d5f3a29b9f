package store

import (
	"fmt"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/chordkv/chord/node/kv"
)

// Capacity is how much memory records may take. Several Memorys can share one, as the processes of one program do.
type Capacity struct {
	limit int64
	used  atomic.Int64
	short atomic.Bool
}

// How much of the limit, in eighths, may be used before records are refused. What other processes have decided is taken
// beyond it: if the fullest replica refused first, the copies would differ, and the ring would try again and again to
// make them equal. Deletes are taken even then, because they make room in the end.
const (
	forClients = 8
	forCopies  = 10
	forDeletes = 11
)

// NewCapacity returns room for so many bytes, more than 0.
func NewCapacity(limit int64) *Capacity { return &Capacity{limit: limit} }

// SetShort says whether the machine has hardly any memory left, whoever has it. Then nothing but deletes finds room. It
// reports whether that is news.
func (r *Capacity) SetShort(short bool) (news bool) { return r.short.Swap(short) != short }

// below returns a kv.ErrStoreFull unless less is used than so many eighths of the limit. Nil has no limit.
func (r *Capacity) below(eighths int64) error {
	switch {
	case r == nil:
		return nil
	case r.short.Load() && eighths < forDeletes:
		return fmt.Errorf("%w: the machine has hardly any memory left", kv.ErrStoreFull)
	case r.used.Load() < r.limit/8*eighths:
		return nil
	}
	return fmt.Errorf("%w: records take %d MiB of memory, the limit is %d MiB", kv.ErrStoreFull, r.used.Load()>>20, r.limit>>20)
}

// admit returns a kv.ErrStoreFull if records that were decided already are not to be stored now.
func (m *Memory) admit(records []kv.Record) error {
	err := m.capacity.below(forCopies)
	if err != nil && modest(m, records) {
		err = m.capacity.below(forDeletes)
	}
	return err
}

// modest reports whether records need hardly any room: deletes, and what a store has already. A replica that is full
// must be able to say that it has a record, or it could not be read.
func modest(s kv.Store, records []kv.Record) bool {
	return !slices.ContainsFunc(records, func(r kv.Record) bool {
		if r.Tombstone {
			return false
		}
		have, err := s.VersionAt(r.Place, r.Key)
		return err != nil || r.Version.Newer(have)
	})
}

// What an item takes besides its own bytes, measured on the heap: its places in the trees, and a sixteenth because
// memory comes in certain sizes.
const (
	treeBytes = 25
	timeBytes = 65
)

// weight returns how much memory an item takes, 0 if there is none.
func (it *item) weight() int64 {
	if it == nil {
		return 0
	}
	n := int64(unsafe.Sizeof(*it)) + int64(it.keyBytes) + int64(it.bodyBytes)
	n += n/16 + treeBytes
	if h := it.head(); h.tombstone || h.leased() {
		n += timeBytes
	}
	return n
}
