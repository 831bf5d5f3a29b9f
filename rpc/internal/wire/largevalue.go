package wire

import (
	"bytes"

	"github.com/chordkv/chord/ring"
)

// The blocks and the upload record of a large value are stored under keys that consist of one of these prefixes, the
// hash of the value's key and, for a block, further bytes. Package chunk defines the rest of the format.
const (
	BlockPrefix  = "\x00chord.block\x00"
	UploadPrefix = "\x00chord.upload\x00"
)

// PartOfLargeValue reports whether key is that of a block or of the upload record of the large value stored under
// valueKey. The hash is collision resistant, so a key cannot be passed off as part of another value.
func PartOfLargeValue(key, valueKey []byte) bool {
	if len(valueKey) == 0 {
		return false
	}
	id := ring.Hash(valueKey)
	if rest, ok := bytes.CutPrefix(key, []byte(BlockPrefix)); ok {
		return bytes.HasPrefix(rest, id[:])
	}
	rest, ok := bytes.CutPrefix(key, []byte(UploadPrefix))
	return ok && bytes.Equal(rest, id[:])
}
