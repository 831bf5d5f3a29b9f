package collection

import (
	"bytes"
	"errors"
	"slices"

	"github.com/chordkv/chord/node"
)

// Source calls visit for every element of a collection, in the order of the keys that order returns. If order is nil,
// it keeps the order of the list. Visit keeps the items.
type Source func(order func(element [][]byte) []byte, visit func(element [][]byte) error) error

// ErrDuplicate means that a [Source] has yielded the same name twice.
var ErrDuplicate = errors.New("the collection contains an element twice")

// removeAtOnce is how many pages a failed Build deletes together.
const removeAtOnce = 256

// Build writes the pages of a new large collection, and returns the head to store at key. It calls source once for each
// tree, and holds only a few megabytes of pages in memory, however large the collection is. If it fails, it tries to
// delete the pages, because they may be what has filled the store. If the head is never stored, a [Sweep] deletes them.
func Build(form node.Form, key []byte, ring Ring, sizes Sizes, source Source) (head []byte, err error) {
	c := Of(form, key, nil, ring, sizes)
	c.paged()
	p := c.pages
	p.id, p.began = p.newID(), sizes.runtime().Now().Round(0)
	p.place()
	var written []uint64
	defer func() {
		if err == nil {
			return
		}
		for ids := range slices.Chunk(append(written, p.anew...), removeAtOnce) {
			if len(p.remove(ids)) > 0 {
				return
			}
		}
	}()
	for _, t := range c.trees() {
		b := builder{t: t, open: []openPage{{page: &page{}}}, written: &written}
		if err := source(t.order.keys(), b.add); err != nil {
			return nil, err
		}
		t.root = b.finish()
	}
	return p.save(c.trees())
}

// CommitBuilt writes the commit marker of a collection. Call it only after the head that [Build] returned has been
// stored. A failure is ignored, because without the marker a [Sweep] only takes longer to delete the pages once the
// collection has expired.
func CommitBuilt(form node.Form, key, head []byte, ring Ring, sizes Sizes) {
	if c, ok := Open(form, key, head, ring, sizes); ok && c.pages != nil {
		c.pages.do([]node.Op{c.pages.put(c.pages.id, committed, emptyLeaf, node.Version{})})
	}
}

// builder fills a tree from left to right.
type builder struct {
	t        *tree
	open     []openPage // the rightmost page of each level
	previous []byte     // the key of the last element
	puts     []node.Op  // of complete pages, not yet executed
	bytes    int        // in puts
	written  *[]uint64  // the IDs of all complete pages
}

type openPage struct {
	*page
	least []byte
	bytes int
}

func (b *builder) add(element [][]byte) error {
	var key []byte
	if b.t.order != unordered {
		if key = b.t.order.key(element); b.previous != nil && bytes.Equal(key, b.previous) {
			return ErrDuplicate
		}
	}
	size := sizeOf(element)
	if leaf := b.open[0]; len(leaf.items) > 0 && leaf.bytes+size > b.t.pages.sizes.Page {
		b.complete(0)
		b.open[0].least = between(b.previous, key)
	}
	leaf := &b.open[0]
	leaf.items, leaf.bytes, b.previous = append(leaf.items, element...), leaf.bytes+size, key
	return b.t.pages.err
}

// complete writes the open page of a level, adds it to its parent, and opens an empty one.
func (b *builder) complete(level int) {
	p, full := b.t.pages, b.open[level]
	r := ref{id: p.newID(), count: b.t.count(full.page), least: full.least, page: full.page}
	put := p.put(r.id, p.generation+1, r.seal(), node.Version{})
	r.page = nil
	delete(p.made, r.id)
	*b.written = append(*b.written, r.id)
	if b.puts, b.bytes = append(b.puts, put), b.bytes+len(put.Value); b.bytes >= maxBatch {
		b.flush()
	}
	b.open[level] = openPage{page: &page{level: level}}

	if level++; level == len(b.open) {
		b.open = append(b.open, openPage{page: &page{level: level}})
	}
	// An inner page takes two children however long their keys are, or the tree would never stop growing.
	if parent := b.open[level]; len(parent.below) >= 2 && parent.bytes+r.size() > p.sizes.Page {
		b.complete(level)
		b.open[level].least = r.least
	}
	parent := &b.open[level]
	parent.below, parent.bytes = append(parent.below, r), parent.bytes+r.size()
}

func (b *builder) flush() {
	b.t.pages.create(b.puts)
	b.puts, b.bytes = nil, 0
}

// finish writes all pages but the root, which it returns.
func (b *builder) finish() *page {
	if b.open[0].bytes > b.t.pages.sizes.Page && len(b.open) == 1 { // one element that is too large for a head
		b.complete(0)
		b.flush()
		return b.open[1].page
	}
	for level := 0; level < len(b.open)-1; level++ {
		b.complete(level)
	}
	b.flush()
	return b.open[len(b.open)-1].page
}
