package node_test

import (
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
