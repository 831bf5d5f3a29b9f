// Package treediff lets two replicas find the keys in which they differ without reading their records. It extends the
// store and the Outline RPC. See docs/decisions/0007-hash-tree.md.
package treediff

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

const (
	// LeafRecords is the number of records above which a store splits a leaf of its hash tree.
	LeafRecords = 256
	// MaxChanges is the maximum number of changes in one kv.Explanation. With more writes to one leaf, reading the
	// leaf costs only a few records per write.
	MaxChanges = 64
)

// Shape describes how a key range fits the leaves of a hash tree.
type Shape struct {
	InLeaf    bool  // one leaf contains the whole range, so any finer hash requires reading records
	LeafBytes int64 // if InLeaf is set, at most how many bytes a listing of the range reads
	EdgeBytes int64 // at most how many bytes a digest of the range reads
}

// Store is the extension of a store whose records are expensive to read. Its methods use only memory.
type Store interface {
	Shape(arc ring.Arc) Shape
	// PageLimit lowers the limit of a listing that starts at the given position, so that it reads about maxBytes at most.
	PageLimit(from ring.ID, limit int, maxBytes int64) int
	// Explain searches the store's recent writes for those that another replica has missed. The key ranges must be
	// disjoint, and excess[i] is this store's hash of arcs[i] minus the other replica's, which must differ. An
	// explanation is found only if its changes add up to exactly that amount.
	Explain(arcs []ring.Arc, excess []uint64) []kv.Explanation
}
