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

// A peer that replays another's chunked value writes its upload record without this package.
func TestSealedUploadIsValid(t *testing.T) {
	key, m := []byte("file"), Manifest{Upload: UploadID{1, 15: 2}, Size: 3, BlockBytes: 64, index: make([]hash, 1)}
	got, err := parseUpload(ring.Hash(key), keyspace.SealedUpload(key, m.encode()))
	if err != nil || got.upload() != m.Upload || got.Size != m.Size || got.BlockBytes != m.BlockBytes || !got.Sealed {
		t.Errorf("got %+v and %v for %+v", got, err, m)
	}
}
