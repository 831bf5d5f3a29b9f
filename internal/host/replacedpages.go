package host

import (
	"bytes"
	"context"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// maxReplaced is the capacity of replacedCollections. The page sweep frees the collections that do not fit.
const maxReplaced = 256

// replacedCollections is a queue of the large collections that were deleted or overwritten while this peer owned them.
type replacedCollections chan replacedCollection

type replacedCollection struct {
	key, head []byte
	pages     collection.Ring
}

// add implements forced.Hooks.FreePages.
func (q replacedCollections) add(key, head []byte, pages func([]node.Op) []node.Answer) {
	select {
	case q <- replacedCollection{bytes.Clone(key), bytes.Clone(head), pages}:
	default:
	}
}

// free deletes the pages of the queued collections until life ends.
func (q replacedCollections) free(life context.Context) {
	for {
		select {
		case <-life.Done():
			return
		case c := <-q:
			_ = collection.Free(c.key, c.head, c.pages) // the page sweep finds what a failure leaves
		}
	}
}
