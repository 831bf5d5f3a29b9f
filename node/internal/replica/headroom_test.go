package replica

import (
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

func TestThreatened(t *testing.T) {
	memory := func(values, tombstones int64) kv.StoreStats {
		return kv.StoreStats{MemoryLimit: 1024 << 20, MemoryBytes: (values + tombstones) << 20, TombstoneBytes: tombstones << 20}
	}
	disk := func(free, tombstones int64) kv.StoreStats {
		return kv.StoreStats{FreeBytes: free << 20, TombstoneBytes: tombstones << 20}
	}
	for _, c := range []struct {
		name         string
		stats        kv.StoreStats
		plain, cache bool
	}{
		{"no limit", kv.StoreStats{TombstoneBytes: 1 << 40}, false, false},
		{"memory at a cache's usual purge", memory(512, 192), false, false},
		{"memory before a cache waits", memory(512, 300), false, true},
		{"memory nearly full of tombstones", memory(512, 400), true, true},
		{"memory full of values", memory(1024, 10), false, false},
		{"disk at a cache's usual purge", disk(1600, 100), false, false},
		{"disk before a cache waits", disk(1600, 200), false, true},
		{"disk near its reserve", disk(100, 20), true, true},
		{"disk full of values", disk(60, 3), false, false},
	} {
		if plain, cache := threatened(&c.stats, false), threatened(&c.stats, true); plain != c.plain || cache != c.cache {
			t.Errorf("%s: got %v, and %v with a cache; want %v and %v", c.name, plain, cache, c.plain, c.cache)
		}
	}
}

func TestDiskReserveIsThatOfTheStore(t *testing.T) {
	if want := store.DefaultPebbleOptions().ReserveBytes; want != DiskReserve {
		t.Errorf("got %d, want %d", DiskReserve, want)
	}
}
