package chunk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/chordkv/chord/ring"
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

// Altered reports whether key is the key of a block, and value is not that block. Storing such a record would corrupt
// the value that the block belongs to.
func Altered(key, value []byte) bool {
	_, _, isBlock := parseBlockKey(key)
	return isBlock && hash(key[keyBytes-hashBytes:]) != sha256.Sum256(value)
}

// Origins finds the key for which a manifest was written, from internal records such as those of [Value.Records]. A
// manifest is readable only under that key. The zero value is ready to use.
type Origins struct {
	ids  map[UploadID]ring.ID
	keys map[ring.ID][]byte
}

// Add takes note of a record. Records may come in any order, and those of users' keys are ignored.
func (o *Origins) Add(key, value []byte) {
	if o.ids == nil {
		o.ids, o.keys = make(map[UploadID]ring.ID), make(map[ring.ID][]byte)
	}
	if id, upload, ok := parseBlockKey(key); ok {
		o.ids[upload] = id
	} else if id, ok := parseUploadKey(key); ok {
		if record, err := parseUpload(id, value); err == nil {
			o.ids[record.upload()], o.keys[id] = id, record.Key
		}
	}
}

// Moved returns the key for which a manifest was written, if the records show that to be another key than the given one.
func (o *Origins) Moved(key, manifest []byte) (from []byte, moved bool) {
	m, err := ParseManifest(manifest)
	if err != nil {
		return nil, false
	}
	from, known := o.keys[o.ids[m.Upload]]
	return from, known && !bytes.Equal(from, key)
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
