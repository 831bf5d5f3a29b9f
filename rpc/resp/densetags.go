package resp

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// This file finds and estimates large hash tags. All keys of a tag are in one tiny key range, so a sample of the ring
// rarely includes them. The record counts in the servers' hash trees show where they are.

const (
	maxDense    = 64 // key ranges that are estimated separately
	denseBits   = 4  // each round of the search splits a key range into 2^denseBits
	denseRounds = 5  // so a dense range is 2^-24 of the ring, and holds few keys of other tags
	minDense    = 32 // records by which a range must exceed the usual ones, besides their random variation
	minSample   = 64 // keys from which a tag is extrapolated
	// maxSkipped is how many unwanted keys, such as the pages of a collection, are listed before the wanted keys of their
	// tag are extrapolated.
	maxSkipped = 8192
)

// denseRanges returns the narrow key ranges that hold the most records, in ring order. If the search fails, it returns
// none, which only makes an estimate less accurate.
func (d *Door) denseRanges(ctx context.Context) (dense []ring.Arc) {
	counter, ok := d.keys.Ring.(door.RecordCounter)
	if !ok {
		return nil
	}
	for part := range parts {
		dense = append(dense, ring.Arc{After: partOf(part).Prev(), Through: partOf(part + 1).Prev()})
	}
	for round := 0; round < denseRounds && len(dense) > 0; round++ {
		var arcs []ring.Arc
		for _, arc := range dense {
			arcs = append(arcs, arc.Split(denseBits)...)
		}
		counts, err := counter.CountRecords(ctx, arcs)
		if err != nil {
			return nil
		}
		dense = outliers(arcs, counts)
	}
	return dense
}

// outliers returns up to maxDense of some equally wide key ranges, namely those with far more records than the median.
func outliers(arcs []ring.Arc, counts []int64) (dense []ring.Arc) {
	sorted := slices.SortedFunc(slices.Values(counts), func(a, b int64) int { return cmp.Compare(b, a) })
	median := sorted[len(sorted)/2]
	bound := median + minDense + int64(4*math.Sqrt(float64(median)))
	if len(sorted) > maxDense {
		bound = max(bound, sorted[maxDense])
	}
	for i, n := range counts {
		if n > bound {
			dense = append(dense, arcs[i])
		}
	}
	return dense
}

// countDense adds the wanted keys in the dense ranges to a total. It reads about limit keys.
func (d *Door) countDense(ctx context.Context, dense []ring.Arc, limit int, wanted func([]byte) bool, total *tally) error {
	sample := max(limit/len(dense), minSample)
	var counters [parts]partCounter
	err := d.eachPart(ctx, func(ctx context.Context, part int, _ ring.Arc) error {
		c := &counters[part]
		for i := part; i < len(dense); i += parts {
			for arc, more := dense[i], true; more; more = c.skipTag && arc.After != arc.Through {
				c.skipTag = false
				listed := 0
				err := d.walkMetadata(ctx, arc, func(key []byte) bool {
					listed++
					return listed > sample+maxSkipped || wanted(key)
				}, func(r node.Record) error {
					if c.enter(r.Place); c.tagKeys >= sample || !wanted(r.Key) {
						c.extrapolateTag(r.Place)
						return errEnough
					}
					c.add(&r)
					return nil
				})
				if arc.After = c.tagEnd; err != nil {
					return err
				}
			}
		}
		return nil
	})
	for i := range counters {
		counters[i].addTo(total)
	}
	return err
}
