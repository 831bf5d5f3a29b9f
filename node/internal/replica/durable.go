package replica

import (
	"context"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A store makes a record visible before it has synced it. If a read counted such a record toward its quorum, a crash of
// those replicas could roll back a value that a client has already seen (mutant ReadUnsynced). A replica therefore
// reports a version only after the store call that wrote it has returned, which is also when it would acknowledge that
// write.
//
// A writer registers its records before it calls the store, and a reader checks the registry after it has read the
// store. If a version was read and is not registered, the call that wrote it must have returned.

// Durable reports whether version v, which the caller has read from the store at a ring position, is known to be as
// durable as an acknowledged write. It never blocks.
func (r *Replica) Durable(at ring.ID, v kv.Version) bool {
	if v.IsZero() || mutant.ReadUnsynced.On() {
		return true
	}
	return !r.unsynced.contains(at, v, nil) && !r.unsynced.failed.Load()
}

// AwaitDurable waits, for at most Config.ReplicaTimeout, until version v of a key is durable. Callers use it when
// Durable has returned false. It does not wait for writes of other keys or of other versions.
func (r *Replica) AwaitDurable(ctx context.Context, at ring.ID, key []byte, v kv.Version) error {
	ctx, cancel := r.Runtime.WithTimeout(ctx, r.Config.ReplicaTimeout)
	defer cancel()
	// Bound: ctx has a deadline. A further iteration needs another write of the same version, such as a read repair.
	for r.unsynced.contains(at, v, nil) {
		err := r.Runtime.Await(ctx, func(wake func()) {
			registered := r.unsynced.contains(at, v, wake)
			if !registered {
				wake()
			}
		})
		if err != nil {
			return errlike.New(kv.ErrConsistency, "the record at %v has not been synced to disk yet", at)
		}
	}
	if r.unsynced.failed.Load() { // a store whose sync has failed rejects all further calls
		_, err := r.Store.VersionAt(at, key)
		return err
	}
	return nil
}

// beginWrite registers a store call that is about to write records. The caller passes the result to endWrite.
func (r *Replica) beginWrite(records []kv.Record) (id uint64) {
	if r.inMemory {
		return 0
	}
	return r.unsynced.begin(records)
}

// endWrite wakes the readers that wait for a store call, which has returned err.
func (r *Replica) endWrite(id uint64, err error) {
	if r.inMemory {
		return
	}
	for _, wake := range r.unsynced.end(id, err) {
		wake()
	}
}
