package replica

import (
	"github.com/chordkv/chord/node/kv"
)

// DiskReserve is the free space below which the store of a chordd rejects writes; see store.DefaultPebbleOptions.
const DiskReserve = 64 << 20

// headroom describes the space in the local store.
func (r *Replica) headroom() kv.Headroom {
	stats := r.Store.Stats()
	if cache := r.Disposer(); cache != nil {
		stats.MemoryLimit = cache.MemoryLimit() // the writes of a cache stop earlier if a neighbor has less memory
	}
	return kv.Headroom{
		Threatened:   threatened(&stats, r.Disposer() != nil),
		FreeBytes:    stats.FreeBytes,
		ClaimedBytes: r.ClaimedBytes.Load(),
	}
}

// threatened reports whether a store's tombstones will soon stop writes. It compares them with the room that is left,
// which must last until the next purge. The room has a lower bound, so that a few tombstones do not get the blame for a
// store that is full of values.
//
// The writes of a cache stop earlier than others (package evict): when 7/8 of the memory is used, or when tombstones
// take a quarter as much as is free on the disk.
func threatened(stats *kv.StoreStats, hasCache bool) bool {
	if limit := stats.MemoryLimit; limit > 0 {
		room := limit - stats.MemoryBytes
		if hasCache {
			room -= limit / 8
		}
		return stats.TombstoneBytes > 2*max(room, limit/128)
	}
	if stats.FreeBytes == 0 { // The store has no known limit.
		return false
	}
	// A disk needs a wider margin, because a purge takes more space until compactions have removed the tombstones.
	room := max(stats.FreeBytes-DiskReserve, DiskReserve/2)
	if hasCache {
		return stats.TombstoneBytes > room/8
	}
	return stats.TombstoneBytes > room/2
}
