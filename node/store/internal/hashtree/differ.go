package hashtree

import (
	"github.com/chordkv/chord/internal/contract/treediff"
	"github.com/chordkv/chord/ring"
)

// differ implements treediff.Store for both stores.
type differ struct {
	*RecentWrites
	leafAt func(ring.ID) (*Block, Site)
}

// NewDiffer returns the treediff.Store of a store whose leaves leafAt finds.
func NewDiffer(recent *RecentWrites, leafAt func(ring.ID) (*Block, Site)) treediff.Store {
	return differ{recent, leafAt}
}

// Shape implements treediff.Store.
func (d differ) Shape(arc ring.Arc) (shape treediff.Shape) {
	first, last := arc.After.Next(), arc.Through
	left, leftAt := d.leafAt(first)
	right, rightAt := d.leafAt(last)
	if leftAt.Span().First != first {
		shape.EdgeBytes += left.Bytes()
	}
	if rightAt.Span().Last != last {
		shape.EdgeBytes += right.Bytes()
	}
	wraps := last.Less(first)
	if leftAt == rightAt && (!wraps || leftAt.Depth == 0) {
		shape.InLeaf, shape.LeafBytes = true, left.Bytes()
		shape.EdgeBytes = min(shape.EdgeBytes, shape.LeafBytes)
	}
	return shape
}

// PageLimit implements treediff.Store.
func (d differ) PageLimit(from ring.ID, limit int, maxBytes int64) int {
	leaf, start := d.leafAt(from)
	records, bytes := 0, leaf.Bytes() // the records of the first leaf may all precede the position
	for at := start; records < limit; records += int(leaf.Count()) {
		leaf, at = d.leafAt(at.Span().Last.Next())
		if at.Holds(start.Prefix) {
			break // the whole store fits
		}
		if bytes += leaf.Bytes(); bytes > maxBytes {
			return max(records, 1)
		}
	}
	return limit
}
