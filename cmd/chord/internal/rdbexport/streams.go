package rdbexport

import (
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/dump"
	"github.com/chordkv/chord/internal/redis/stream"
)

func (v *value) encodeStream() error {
	return dump.WriteStream(&v.enc, func(pieces *stream.Pieces) error {
		return v.inPortions(func(c *collection.Collection, count int) (size int, done bool) {
			before := pieces.Size()
			done = pieces.Read(c, count)
			return pieces.Size() - before, done
		})
	})
}
