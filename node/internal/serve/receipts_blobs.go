package serve

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// blob holds the replies of one turn that are too large for receipts. The owner splits the blob into chunks, and writes
// each chunk to a reserved key before the turn commits. It deletes the blob when the last receipt that refers to it is
// dropped. The chunks also have a TTL, in case that deletion never happens.
type blob struct {
	id    uint64
	size  int
	chunk int // bytes per key
}

// maxBlobTag is the maximum number of bytes of a hash tag that the key of a chunk contains.
const maxBlobTag = 512

func (b blob) chunks() int { return (b.size + b.chunk - 1) / b.chunk }

// key returns the key of a chunk. name is the key of the turn's queue. The chunk has the same hash tag as that key, so
// it normally has the same owner.
func (b blob) key(name []byte, chunk int) []byte {
	tag := ring.Tag(name)
	key := append(append([]byte(kv.ReplyPrefix+"{"), tag[:min(len(tag), maxBlobTag)]...), '}')
	return binary.AppendUvarint(binary.BigEndian.AppendUint64(key, b.id), uint64(chunk))
}

// writeBlob stores the turn's large replies.
func (t *turn) writeBlob(data []byte) error {
	s := t.server
	t.blob = blob{id: s.Runtime.Uint64(), size: len(data), chunk: min(maxSegmentBytes, s.Config.MaxValueBytes)}
	var puts []kv.Op
	for chunk := range slices.Chunk(data, t.blob.chunk) {
		key := t.blob.key(t.queue.key, len(puts))
		puts = append(puts, kv.Op{Kind: kv.OpPut, Key: key, Value: chunk, TTL: s.receiptRetention(), Shrinks: t.shrinks()})
	}
	for _, a := range (view{t}).Pages(puts) {
		if a.Err != nil {
			return a.Err
		}
	}
	return nil
}

// readBlob reads the stored reply of a program that has been applied. Every error includes ErrUnknown, so that the
// sender does not conclude that the program had no effect.
func (t *turn) readBlob(b blob, offset, length int) ([]byte, error) {
	var gets []kv.Op
	for i := offset / b.chunk; i*b.chunk < offset+length; i++ {
		gets = append(gets, kv.Op{Kind: kv.OpGet, Key: b.key(t.queue.key, i)})
	}
	var data []byte
	for _, a := range (view{t}).Pages(gets) {
		if a.Err != nil {
			return nil, fmt.Errorf("%w: the program was applied, but its reply cannot be read: %w", kv.ErrUnknown, a.Err)
		}
		if !a.Result.Found {
			return nil, errForgotten
		}
		data = append(data, a.Result.Value...)
	}
	offset %= b.chunk
	if len(data) < offset+length {
		return nil, errForgotten
	}
	return data[offset : offset+length], nil
}

// deleteBlobs deletes blobs in the background.
func (s *Server) deleteBlobs(name []byte, blobs []blob) {
	var deletes []kv.Op
	for _, b := range blobs {
		for i := range b.chunks() {
			deletes = append(deletes, kv.Op{Kind: kv.OpDelete, Key: b.key(name, i), Request: s.newRequest()})
		}
	}
	if len(deletes) == 0 {
		return
	}
	s.Runtime.Go(func() {
		ctx, cancel := s.Runtime.WithTimeout(s.Context, s.Config.ReplicaTimeout+s.Config.RingTimeout)
		defer cancel()
		s.DoBatch(ctx, deletes)
	})
}
