package evict

import (
	"testing"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/store"
)

// Caches evict for full replicas in proportion to their sizes, so that empty ones do not dilute the relief.
func TestFullReplicasChargeCachesBySize(t *testing.T) {
	c := &Cache{memory: newMemory(contract.StoreOf(store.NewMemoryIn(store.NewCapacity(1 << 30))))}
	for _, used := range []int64{3 << 20, 1 << 20, 0} {
		d := &database{index: new(index)}
		d.used.Store(used)
		d.budget.active.Store(true)
		c.memory.caches = append(c.memory.caches, d)
	}
	c.ReplicasFull(4000)
	for i, want := range []int64{3000, 1000, 1} {
		if got := c.memory.caches[i].budget.owed.Load(); got != want {
			t.Errorf("cache %d owes %d bytes, want %d", i, got, want)
		}
	}
}
