package serve

import (
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// fullFor is how long a process that has refused records for want of room is taken to have none.
const fullFor = 500 * time.Millisecond

// fit refuses the writes for which there is no room, before anything is changed. If the own store is full, expired
// records make way first. Deletes and touches, which make room sooner or later, may go on while the own store has room
// for them.
func (b *batch) fit() {
	s := b.server
	full, packed := s.replica.Store.Writable(), error(nil)
	if full != nil {
		s.replica.ExpireSome()
		s.OnStoreFull()
		full, packed = s.replica.Store.Writable(), s.replica.Store.Deletable()
	}
	if full == nil {
		full = b.crowded()
	}
	if full == nil {
		return
	}
	b.ops = slices.DeleteFunc(b.ops, func(o owned) bool {
		err := full
		if o.Kind == kv.OpDelete || o.Kind == kv.OpTouch {
			err = packed
		}
		if err != nil {
			b.answer(&o, kv.Result{}, err)
		}
		return err != nil
	})
	b.flush()
}

// crowded returns an ErrStoreFull if too few members of the group had room lately.
func (b *batch) crowded() error {
	s := b.server
	if s.full.Count.Load() == 0 {
		return nil
	}
	now := s.Steady()
	withSpace := slices.DeleteFunc(slices.Clone(b.e.Group), func(m kv.Member) bool { return s.full.Has(m.Addr, now) })
	if need := s.Need(b.ops[0].Level, s.Config.WriteQuorum, len(b.e.Group)); len(withSpace) < need {
		return fmt.Errorf("%w: only %d of %d replicas have free space", kv.ErrStoreFull, len(withSpace), len(b.e.Group))
	}
	return nil
}
