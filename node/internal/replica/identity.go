package replica

import (
	"fmt"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Paxos assumes that an acceptor never forgets. A server that has lost its data must therefore not vote as the replica
// that it was before. It could form a majority with a replica that missed a write, and the write would be lost (mutant
// SameAfterLoss). A replica's identity (kv.Member) thus includes a generation ID, Store.Birth, which is lost together
// with the data.

// Self returns this server's identity as a replica.
func (r *Replica) Self() kv.Member {
	return kv.Member{Process: r.name, Birth: r.Store.Birth(), Addr: r.Address}
}

// ID returns the Member.Process of this server. Unlike Self, it needs no store.
func (r *Replica) ID() ring.ID { return r.name }

// checkAddressee returns ErrNotReady if this server cannot act as a replica at the moment. It returns ErrAnother if an
// RPC is addressed to a different replica, which includes a former identity of this server. A zero Member matches any
// replica.
func (r *Replica) checkAddressee(to kv.Member) error {
	if r.Store == nil || r.Phase.Load() == env.Gone || r.Founds.Load() {
		return kv.ErrNotReady
	}
	birth := r.Store.Birth()
	if birth == 0 && !r.Refounds.Load() {
		return kv.ErrNotReady
	}
	if to.Birth != 0 && (to.Birth != birth || to.Process != r.name) {
		return kv.ErrAnother
	}
	return nil
}

// Born sets the generation ID of a new store. A store that already has one keeps it.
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

// FoundersBirth is the generation ID of the servers that found a ring. It is fixed so that all founders can compute the
// same replica sets.
const FoundersBirth = 1

// AnotherBirth returns a random generation ID for a server that joins an existing ring.
func AnotherBirth(rt kv.Runtime) uint64 { return max(rt.Uint64(), FoundersBirth+1) }

// Alone implements Process.Alone. It reports whether this server's promises name it as the only replica of all keys.
func (r *Replica) Alone() bool {
	if r.Store.Birth() == 0 {
		return false
	}
	self := r.Self()
	for _, promise := range r.Promises.Within(ring.FullArc()) {
		if len(promise.Group) != 1 || !promise.Group[0].Is(self) || !promise.Over() {
			return false
		}
	}
	return true
}
