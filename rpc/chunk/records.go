package chunk

import (
	"context"
	"crypto/sha256"
	"fmt"
)

// Records calls fn with each internal record that belongs to the value: the record of its upload, and its blocks. A
// ring that has these records and the manifest has the value. fn must not keep or change its arguments. The errors are
// those of [Value.Download].
func (v *Value) Records(ctx context.Context, fn func(key, value []byte) error) error {
	upload, err := v.caller.get(ctx, uploadKey(v.id))
	if err == nil && upload.Found {
		err = fn(uploadKey(v.id), upload.Value)
	}
	blocks := blockWriter{v, fn, make(map[hash]bool)}
	for i := int64(0); i < v.Blocks() && err == nil; i += v.perIndex() {
		_, err = v.hash(ctx, i) // loads the index block
		if err == nil {
			_, err = blocks.Write(v.hashes)
		}
	}
	if err != nil {
		return fmt.Errorf("get %.64q: %w", v.Key, err)
	}
	return v.Download(ctx, blocks, 0)
}

// blockWriter passes on each Write, which is one block, with its key. Equal blocks share one record.
type blockWriter struct {
	value *Value
	fn    func(key, value []byte) error
	seen  map[hash]bool
}

func (w blockWriter) Write(block []byte) (int, error) {
	h := sha256.Sum256(block)
	if w.seen[h] {
		return len(block), nil
	}
	w.seen[h] = true
	return len(block), w.fn(blockKey(w.value.id, w.value.Upload, h), block)
}
