package dash

import (
	"bytes"
	"slices"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/chunk"
)

// A download is refused if the bytes of the items, or their number, would need too much memory.
func TestDownloadIsLimited(t *testing.T) {
	const limit = 8 << 20
	for _, c := range []struct{ items, size int }{{600, 10_000}, {500_000, 2}}[:testtier.Pick(1, 2)] {
		ctx, ring, key := t.Context(), &mapRing{records: map[string]node.Result{}}, []byte("list")
		value := collection.Append(nil, slices.Repeat([][]byte{make([]byte, c.size)}, c.items))
		put, err := chunk.Spread(ctx, ring, node.Op{Kind: node.OpPut, Key: key, Form: node.List, Value: value})
		if err != nil {
			t.Fatal(err)
		}
		head, _ := ring.Do(ctx, put) // never fails
		if _, err := loadCollection(ctx, ring, key, head, limit); err == nil || problemOf(err).Code != "INVALID" {
			t.Errorf("%+v over the limit: got %v, want INVALID", c, err)
		}
		if whole, err := loadCollection(ctx, ring, key, head, 8*limit); err != nil || !bytes.Equal(whole.Value, value) {
			t.Errorf("%+v within the limit: got %d bytes and %v, want %d bytes", c, len(whole.Value), err, len(value))
		}
	}
}
