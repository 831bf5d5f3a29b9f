package store

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
)

// Without direct reads, a run of reads of existing keys needs three blocks for each key. A run of absent keys ends at the
// Bloom filter.
func TestBlocksPerUncachedRead(t *testing.T) {
	const keys = 1000
	opts := Manual(DefaultPebbleOptions())
	opts.FS, opts.BallastBytes, opts.CacheBytes = vfs.NewMem(), 0, 0
	p := must(OpenPebble("records", opts))
	defer p.Close()
	defer p.direct.Suspend()()
	for i := range keys {
		must(p.Apply([]kv.Record{smallAt(i, 1)}))
	}
	must(0, p.Compact())
	for name, read := range map[string]func([]byte) error{
		"Get":     func(key []byte) error { _, _, err := p.Get(key); return err },
		"Version": func(key []byte) error { _, err := p.Version(key); return err },
	} {
		for _, first := range []int{0, keys} {
			before := p.Metrics()
			for i := range keys {
				must(0, read(smallAt(first+i, 1).Key))
			}
			m := p.Metrics()
			blocks, filtered := m.CacheHits+m.CacheMisses-before.CacheHits-before.CacheMisses, m.FilterHits-before.FilterHits
			if first == 0 && blocks > keys*32/10 || first == keys && filtered < keys*9/10 {
				t.Errorf("%s of %d keys from %d: got %d blocks, and %d reads ended at a filter", name, keys, first, blocks, filtered)
			}
		}
	}
}
