package chunk

import (
	"context"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/ring"
)

// FreeExpired does what [Orphans.Run] does for one collection.
func FreeExpired(ctx context.Context, r Scanner, key []byte, pages collection.ID) error {
	return (&orphan{key, pages}).free(ctx, r, ring.BySlot)
}
