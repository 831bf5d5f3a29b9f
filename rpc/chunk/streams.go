package chunk

import (
	"errors"
	"math"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
)

// streamInPieces is inPieces for a stream.
func streamInPieces(ask collection.Ring, key []byte, r node.Result) (node.Result, error) {
	id, _ := collection.OfValue(r.Value)
	var pieces stream.Pieces
	var losses collection.Losses
	for count := 1024; ; {
		c, ok := collection.Open(node.Stream, key, r.Value, ask, collection.SizesFor(math.MaxInt))
		if now, large := collection.OfValue(r.Value); !r.Found || r.Form != node.Stream || !large || now != id || !ok {
			return wholeOf(ask, key, r) // the key has been replaced
		}
		done := pieces.Read(c, count)
		switch err := losses.Check(c.Err()); {
		case pieces.Size() > maxWhole:
			return r, collection.ErrTooMuch
		case done:
			r.Value, err = pieces.Value()
			r.Size = len(r.Value)
			return r, err
		case err == nil:
			count *= 2
		case errors.Is(err, collection.ErrStale), errors.Is(err, collection.ErrTooMuch) && count > 1:
			count = max(count/2, 1)
		default:
			return r, err
		}
		now := ask([]node.Op{{Kind: node.OpGet, Key: key, Peek: true}})[0]
		if now.Err != nil {
			return r, now.Err
		}
		r = now.Result
	}
}
