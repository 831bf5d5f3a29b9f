package store_test

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// withReceipts returns r with a history and receipts of n bytes.
func withReceipts(r kv.Record, n int) kv.Record {
	r.History, r.Receipts = kv.History("").With(kv.Outcome{Version: r.Version}), kv.Receipts(strings.Repeat("r", n))
	return r
}

func TestLargestReceipts(t *testing.T) {
	stores(t, func(t *testing.T, s kv.Store) {
		for _, r := range []kv.Record{put("value", "v", 1), tombstone("deleted", 1)} {
			r = withReceipts(r, kv.MaxReceiptsBytes)
			apply(t, s, r)
			if got, _ := get(t, s, string(r.Key)); !equal(got, r) {
				t.Errorf("%s: got %d bytes of receipts and the value %q", r.Key, len(got.Receipts), got.Value)
			}
		}
	})
}

func TestReceiptsCountAsMemory(t *testing.T) {
	s := store.NewMemoryIn(store.NewCapacity(1 << 30))
	apply(t, s, withReceipts(tombstone("key", 1), 10_000))
	if stats := s.Stats(); stats.MemoryBytes < 10_000 || stats.TombstoneBytes < 10_000 {
		t.Errorf("with receipts: %+v", stats)
	}
	apply(t, s, tombstone("key", 2))
	if stats := s.Stats(); stats.MemoryBytes > 1000 {
		t.Errorf("without receipts: %+v", stats)
	}
}
