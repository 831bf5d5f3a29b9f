package replica

import (
	"fmt"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Self returns this process as a member.
func (r *Replica) Self() kv.Member {
	return kv.Member{Process: r.name, Birth: r.Store.Birth(), Addr: r.Address}
}

// ID returns the Member.Process of this server. Unlike Self, it needs no store.
func (r *Replica) ID() ring.ID { return r.name }

// checkAddressee returns an error if a call about records is meant for another member, or this process keeps no records
// at the moment.
func (r *Replica) checkAddressee(to kv.Member) error {
	if r.Store == nil || r.Phase.Load() == env.Gone || r.Founds.Load() {
		return kv.ErrNotReady
	}
	if r.Store.Birth() == 0 && !r.Refounds.Load() {
		return kv.ErrNotReady
	}
	if to.Birth != 0 && !r.Self().Is(to) {
		return kv.ErrAnother
	}
	return nil
}

// Born gives a new store its birth. A store that has one keeps it.
func (r *Replica) Born(birth uint64) error {
	if mutant.SameAfterLoss.On() {
		birth = FoundersBirth
	}
	if r.Store.Birth() == 0 {
		if err := r.Store.SetBirth(birth); err != nil {
			return fmt.Errorf("initialize the store: %w", err)
		}
	}
	return nil
}

// FoundersBirth is Store.Birth of the processes that found a ring. One that joins a ring draws another number.
const FoundersBirth = 1

func AnotherBirth(rt kv.Runtime) uint64 { return max(rt.Uint64(), FoundersBirth+1) }

// Alone is Process.Alone: whether no other process keeps records of the ring, by what this one has promised.
func (r *Replica) Alone() bool {
	if r.Store.Birth() == 0 {
		return false
	}
	self := r.Self()
	for _, d := range r.Promises.Within(ring.FullArc()) {
		if len(d.Group) != 1 || !d.Group[0].Is(self) || !d.Over() {
			return false
		}
	}
	return true
}
