package owner

import (
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// A held feed sends a burst when its backlog is large. Writes that keep arriving must not prolong that burst forever.
func TestBurstOfAHeldFeedEnds(t *testing.T) {
	cfg := kv.Config{BatchRecords: 4, BatchBytes: 400}
	write := []kv.Record{{Key: []byte("key"), Value: make([]byte, 100)}}
	fit := func(backlog []kv.Record) int { return min(len(backlog), cfg.BatchRecords) }
	var f feed
	f.hold()
	written, sent := 0, 0
	for started := false; !started; written++ {
		started = f.push(write, &cfg)
	}
	limit := 2 * written
	for batch := f.pop(fit); len(batch) > 0; batch = f.pop(fit) {
		sent += len(batch)
		f.push(write, &cfg)
		written++
		if sent > limit {
			t.Fatalf("the burst continues after %d records", sent)
		}
	}
	if left := len(f.release()); sent == 0 || sent+left != written {
		t.Errorf("of %d records, %d were sent and %d were left", written, sent, left)
	}
}
