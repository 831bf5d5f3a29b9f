package restoring

import (
	"context"

	"github.com/chordkv/chord/node/kv"
)

// Server is a node.Process's part in a restore.
type Server interface {
	// SetFence must be called before the server serves anything.
	SetFence(*Fence)
	// HasRecords reports whether the store has any record, including a tombstone, that is not a setting. It fails
	// rather than report false if one of the server's key ranges has no quorum, or if the Fence is closed and a write
	// is still in flight.
	HasRecords(ctx context.Context) (bool, error)
	// Load commits the leading records that are in the same key range as the first, and returns their number. The
	// list must not be empty, and belongs to the server afterward.
	Load(ctx context.Context, records []kv.Record) (int, error)
	// Audit sums a page of the Audited records that do not expire before cutoff, in Unix milliseconds. The page begins
	// at from.Place, which the server must own, and after from.Key if that is set.
	Audit(ctx context.Context, from kv.Cursor, cutoff int64) (AuditPage, error)
	// FinishLoad makes all versions that the server assigns later than the given Version.Time.
	FinishLoad(clock uint64) error
}
