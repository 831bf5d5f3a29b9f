package ring

import (
	"fmt"
	"math"
)

// Arc is a key range: the half-open interval (After, Through], clockwise on the ring. Each node owns the arc that
// starts just after its predecessor and ends at the node's own identifier. An arc with equal ends is the whole ring, so
// there is no empty arc.
type Arc struct {
	After, Through ID
}

// FullArc returns the arc that covers the whole ring. It starts at identifier 0 and ends at the largest identifier.
func FullArc() Arc {
	last := ID{}.Prev()
	return Arc{After: last, Through: last}
}

// IsFull reports whether the arc is the whole ring.
func (a Arc) IsFull() bool { return a.After == a.Through }

// Contains reports whether x lies in the arc.
func (a Arc) Contains(x ID) bool { return x == a.Through || Between(a.After, x, a.Through) }

// Share returns the fraction of the ring that the arc covers, in (0, 1].
func (a Arc) Share() float64 {
	if a.IsFull() {
		return 1
	}
	d := Distance(a.After, a.Through)
	hi, mid, lo := d.words()
	return math.Ldexp(float64(hi), -64) + math.Ldexp(float64(mid), -128) + math.Ldexp(float64(lo), -160)
}

// Overlap returns the intersection of a and b as zero, one or two arcs, in clockwise order from the start of a.
func (a Arc) Overlap(b Arc) []Arc {
	switch {
	case b.IsFull():
		return []Arc{a}
	case a.IsFull():
		return []Arc{b}
	}
	// Measured from the start of a, the arc a is (0, length] and the arc b is (from, to]. The latter may wrap around 0.
	from, to, length := Distance(a.After, b.After), Distance(a.After, b.Through), Distance(a.After, a.Through)
	shorter := func(x, y ID) ID {
		if x.Compare(y) < 0 {
			return x
		}
		return y
	}
	wraps := from.Compare(to) > 0
	var parts []Arc
	if wraps && !to.IsZero() {
		parts = append(parts, Arc{After: a.After, Through: a.After.Add(shorter(to, length))})
	}
	if from.Compare(length) < 0 {
		end := length
		if !wraps {
			end = shorter(to, length)
		}
		parts = append(parts, Arc{After: b.After, Through: a.After.Add(end)})
	}
	return parts
}

// Split divides the arc into smaller arcs. The result depends only on the arc and the argument, so two nodes that split
// the same arc get the same parts.
//
// The argument bits must be 2 or 4. It defines a hierarchy of blocks: the ring is divided into 2^bits equal blocks,
// each block into 2^bits smaller blocks, and so on. Split picks the largest block size that is smaller than the arc,
// and cuts the arc at every boundary between blocks of that size. All parts except the first and last are therefore
// whole blocks, whose digests a store can cache.
//
// An arc that is itself a block splits into its 2^bits subblocks. An arc that contains a single identifier is returned
// unchanged.
func (a Arc) Split(bits int) []Arc {
	size := Distance(a.After, a.Through) // 0 means 2^160
	length := size.Prev().bitLen()       // the smallest k with size <= 2^k
	if length == 0 {
		return []Arc{a}
	}
	k := (length - 1) / bits * bits
	block := PowerOfTwo(k)
	parts := make([]Arc, 0, 1<<bits+1)
	after := a.After
	for {
		// The next boundary is the last identifier of the block that contains after + 1.
		cut := after.Next().floor(k).Add(block).Prev()
		if !Between(after, cut, a.Through) {
			return append(parts, Arc{After: after, Through: a.Through})
		}
		parts = append(parts, Arc{After: after, Through: cut})
		after = cut
	}
}

// String formats the arc with shortened identifiers.
func (a Arc) String() string { return fmt.Sprintf("(%s, %s]", a.After.Short(), a.Through.Short()) }
