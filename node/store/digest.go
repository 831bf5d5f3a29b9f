package store

import (
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/node/store/internal/hashtree"
	"github.com/chordkv/chord/ring"
)

// The size of RecentWrites is a quarter of PebbleOptions.CacheBytes, within these limits. A write takes 63 bytes plus
// its key.
const (
	minRecentBytes = 1 << 20
	maxRecentBytes = 32 << 20
)

func (p *Pebble) differ() treediff.Store {
	return hashtree.NewDiffer(&p.tree.recent, func(id ring.ID) (*hashtree.Block, hashtree.Site) {
		return p.tree.root.Leaf(hashtree.Site{}, hashtree.DigitsOf(id))
	})
}

// differ returns nil unless the store simulates a disk. Listing a leaf in memory reads no values, and is too cheap to
// justify more work for every write.
func (m *Memory) differ() treediff.Store {
	if m.recent == nil {
		return nil
	}
	return hashtree.NewDiffer(m.recent, func(id ring.ID) (*hashtree.Block, hashtree.Site) {
		s := m.rlock(id)
		defer s.mu.RUnlock()
		return s.sums.Leaf(s.site, hashtree.DigitsOf(id))
	})
}

// EntryHash returns the hash that a key and its version contribute to a kv.Summary. The hash is XXH64 with seed 0. Its
// input is Version.Time and Version.Origin, as 8 big-endian bytes each, followed by the key. Replicas compare sums of
// these hashes, so the function is part of the wire protocol and must not change within a protocol version.
func EntryHash(key []byte, v kv.Version) uint64 { return codec.EntryHash(key, v) }
