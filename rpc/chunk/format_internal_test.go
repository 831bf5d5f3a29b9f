package chunk

import (
	"testing"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
)

// A returning peer relates blocks to their manifest without this package.
func TestKeyspaceKnowsTheBlocksOfAManifest(t *testing.T) {
	id, m := ring.Hash([]byte("key")), Manifest{Upload: UploadID{1, 15: 2}, BlockBytes: 1024}
	prefix := keyspace.BlocksOf(id, m.encode())
	if got := keyspace.BlocksWith(blockKey(id, m.Upload, hash{3})); got != prefix || prefix == "" {
		t.Errorf("a block has the prefix %q, but its manifest has %q", got, prefix)
	}
	if keyspace.BlocksWith(blockKey(id, UploadID{1, 15: 3}, hash{3})) == prefix {
		t.Error("a block of another upload has the same prefix")
	}
}
