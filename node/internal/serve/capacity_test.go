package serve

import (
	"testing"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
)

// A store recognizes the journals that only delete, whichever fields their tombstones have.
func TestJournalOfDeletesIsRecognized(t *testing.T) {
	deletes := []kv.Record{
		{Key: []byte("{t}a"), Tombstone: true, Version: kv.Version{Time: 1 << 50, Origin: 2}, History: "history"},
		{Key: []byte("{t}b"), Tombstone: true, Request: kv.RequestID{15: 2}, Receipts: "receipts"},
		{Key: []byte("{t}c"), Tombstone: true},
	}
	for n := range len(deletes) + 1 {
		if got := redo.OnlyDeletes(encodeRecords(nil, deletes[:n])); got != (n > 0) {
			t.Errorf("%d deletes: got %t", n, got)
		}
		if redo.OnlyDeletes(encodeRecords(nil, deletes[:n], []kv.Record{{Key: []byte("{t}put")}})) {
			t.Errorf("a put after %d deletes was overlooked", n)
		}
	}
}
