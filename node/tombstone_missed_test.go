package node_test

import (
	"context"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// An early purge waits for a replica that has missed the delete, so that replica cannot bring the key back.
func TestEarlyPurgeAfterMissedDelete(t *testing.T) {
	inCacheRing(t, nil, func(r *programRing, _ *process) {
		key := []byte("c{t}")
		owner, other := r.roles(string(key))
		r.put(owner, string(key), "old")
		time.Sleep(time.Second)
		r.setFault(other.addr, errSilent)
		r.do(owner, node.Op{Kind: node.OpDelete, Key: key})
		for range 3 {
			owner.PurgeEvicted(r.t.Context())
		}
		if stale, _, err := other.store.GetAt(ring.BySlot.Of(key), key); !stale.Exists() {
			r.t.Fatalf("the replica has not missed the delete: %v", err)
		}
		r.wantRecords(key, 3)

		r.setFault(other.addr, nil)
		r.converge(time.Minute)
		time.Sleep(time.Minute)
		r.purgeEarly()
		r.wantRecords(key, 0)
	})
}

// keeping is a network whose replicas respond to a purge with success, but keep their tombstones.
type keeping struct{ *wire }

func (k keeping) Apply(ctx context.Context, to node.Member, by node.Ballot, records []node.Record, replaces []node.Version) ([]node.Version, error) {
	if len(replaces) > 0 && records[0].Version.IsZero() {
		return replaces, nil
	}
	return k.wire.Apply(ctx, to, by, records, replaces)
}

// The owner keeps a tombstone that the replicas of an earlier release have kept.
func TestEarlyPurgeWithOldReplicas(t *testing.T) {
	inCacheRing(t, func(w *wire) node.Peers { return keeping{w} }, func(r *programRing, via *process) {
		key := []byte("c{t}")
		r.put(via, string(key), "old")
		r.do(via, node.Op{Kind: node.OpDelete, Key: key})
		r.purgeEarly()
		r.wantRecords(key, 3)
	})
}
