package wire

import (
	"bytes"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/ring"
)

// PartOfLargeValue reports whether key is that of a block or of the upload record of the large value stored under
// valueKey. The hash is collision resistant, so a key cannot be passed off as part of another value.
func PartOfLargeValue(key, valueKey []byte) bool {
	if len(valueKey) == 0 {
		return false
	}
	id := ring.Hash(valueKey)
	if rest, ok := bytes.CutPrefix(key, []byte(keyspace.BlockPrefix)); ok {
		return bytes.HasPrefix(rest, id[:])
	}
	rest, ok := bytes.CutPrefix(key, []byte(keyspace.UploadPrefix))
	return ok && bytes.Equal(rest, id[:])
}
