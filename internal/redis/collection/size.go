package collection

import (
	"errors"
	"math"

	"github.com/chordkv/chord/node"
)

// Bounds on what EncodedSize reads.
const (
	exactSizeBytes = 4 << 20
	sampledInner   = 64   // inner pages of each level
	sampledLeaves  = 2048 // leaves with one element, and as many with several
)

// EncodedSize returns the size of the value that [Whole] would return. A large collection does not record that size, so
// its pages have to be read. Above about 4 MiB, the result is [Collection.EstimatedSize].
func (c *Collection) EncodedSize() int {
	if size := c.EstimatedSize(); !c.Large() || size > exactSizeBytes {
		return size
	}
	return Empty + sizeOf(c.All())
}

// EstimatedSize approximates [Collection.EncodedSize] from the lengths of the stored leaves, without transferring their
// contents. If there are thousands of leaves, it extrapolates from evenly spaced ones.
func (c *Collection) EstimatedSize() int {
	if !c.Large() {
		return Empty + c.Size()
	}
	t := &c.all
	if t.root.level == 0 {
		return Empty + sizeOf(t.root.items)
	}
	refs, weight := childrenOf(t.root, nil), 1.0
	for level := t.root.level; level > 1; level-- {
		sample, factor := evenly(refs, sampledInner)
		var unread []*ref
		for _, r := range sample {
			if r.page == nil {
				unread = append(unread, r)
			}
		}
		if !t.read(unread) {
			return 0
		}
		refs, weight = nil, weight*factor
		for _, r := range sample {
			refs = childrenOf(r.page, refs)
		}
	}
	// Only a leaf with a single element can exceed the page size, so a few such leaves may hold most of the bytes.
	var single, several []*ref
	for _, r := range refs {
		if r.count == 1 {
			single = append(single, r)
		} else {
			several = append(several, r)
		}
	}
	return Empty + int(weight*(c.pages.leafBytes(single)+c.pages.leafBytes(several)))
}

func childrenOf(p *page, refs []*ref) []*ref {
	for i := range p.below {
		refs = append(refs, &p.below[i])
	}
	return refs
}

// evenly returns at most n evenly spaced pages, and how many pages each of them stands for.
func evenly(refs []*ref, n int) (sample []*ref, factor float64) {
	if len(refs) <= n {
		return refs, 1
	}
	for i := range n {
		sample = append(sample, refs[(2*i+1)*len(refs)/(2*n)])
	}
	return sample, float64(len(refs)) / float64(n)
}

// leafBytes estimates the encoded size of the items in some leaves.
func (p *pages) leafBytes(leaves []*ref) float64 {
	sample, factor := evenly(leaves, sampledLeaves)
	var gets []node.Op
	size := 0
	for _, r := range sample {
		if k, ok := p.kept[r.id]; r.page != nil {
			size += sizeOf(r.page.items)
		} else if ok {
			size += len(k.body) - len(emptyLeaf)
		} else {
			gets = append(gets, node.Op{Kind: node.OpGet, Key: p.keyOf(r.id), Bare: true})
		}
	}
	// The header of an older page can be a byte or two shorter, because it holds a smaller generation.
	header := len(p.encodeStored(p.generation, emptyLeaf))
	for _, a := range p.do(gets) {
		if a.Err != nil {
			p.fail(a.Err)
		} else if !a.Result.Found {
			p.fail(ErrStale)
		}
		size += max(a.Result.Size-header, 0)
	}
	return float64(size) * factor
}

// EstimateSize returns [Collection.EstimatedSize] of the collection in r, the result of a get. If the collection
// changes meanwhile, it reads the key again, up to twice.
func EstimateSize(ring Ring, key []byte, r node.Result) (int, error) {
	for retries := 2; ; retries-- {
		c, ok := Open(r.Form, key, r.Value, ring, SizesFor(math.MaxInt))
		if !ok || !r.Found || r.Form == node.Plain {
			return 0, ErrStale
		}
		if size := c.EstimatedSize(); !errors.Is(c.Err(), ErrStale) || retries == 0 {
			return size, c.Err()
		}
		a := ring([]node.Op{{Kind: node.OpGet, Key: key}})[0]
		if a.Err != nil {
			return 0, a.Err
		}
		r = a.Result
	}
}
