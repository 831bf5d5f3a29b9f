package dump

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/rdb"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// Value is a whole value in memory.
type Value struct {
	Form  node.Form
	Items [][]byte // of a collection, as [collection.Of] takes them; a string is one item
}

// Encode returns the reply to DUMP. It fails with [ErrForeign] or [rdb.ErrNotPortable].
func Encode(v Value) ([]byte, error) {
	const lengthBytes = 5
	size := 0
	for _, item := range v.Items {
		size += lengthBytes + len(item)
	}
	return rdb.EncodePayload(TypeOf(v.Form), size, func(enc *rdb.Encoder) error {
		switch v.Form {
		case node.Plain:
			_, err := enc.Write(v.Items[0])
			return err
		case node.Stream:
			return WriteStream(enc, func(pieces *stream.Pieces) error {
				c := collection.Of(node.Stream, nil, v.Items, nil, collection.Sizes{})
				pieces.Read(c, c.Len())
				return nil
			})
		}
		return WriteElements(enc, v.Form, v.Items)
	})
}
