package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
)

// tree is elements in an order, in pages: a B-tree whose inner pages know how many elements are below. An element is as
// many items as the tree is wide. A page that lost elements is not merged with others, but one without any is dropped;
// as collections grow about as often as they shrink, that keeps pages half full.
type tree struct {
	width int
	order order
	root  *page
	pages *pages // where those are that were not read; nil if there is none but the root
	size  int    // bytes of the items, unless some were taken out that nobody had read

	rescoring bool // the current edit changes the score of one member; see limit
}

// page is a node of a tree.
type page struct {
	level   int      // 0 for a leaf
	items   [][]byte // of a leaf
	below   []ref    // of the others, at least one
	changed bool     // since it was read
	atMost  int      // if not zero, an upper bound on size(), which saves most edits from measuring the page

	long *hashedName // see tree.compare

	sum               uint32 // checksum of the bytes that the page was read from
	generation, epoch uint64 // of the children's checksums; see checksum.go
}

// ref is what a page knows of one below.
type ref struct {
	id    uint64
	count int    // elements
	least []byte // elements before the page are less, those of it not. It means nothing for the first one, and in lists.
	page  *page  // once it was read
	sum   uint32 // expected checksum of the stored page; zero if unknown
}

// len returns how many elements there are.
func (t *tree) len() int { return t.count(t.root) }

func (t *tree) count(p *page) (n int) {
	if p.level == 0 {
		return len(p.items) / t.width
	}
	for i := range p.below {
		n += p.below[i].count
	}
	return n
}

// route says below which of its pages another one has what is looked for.
type route func(p *page) int

// toKey is the way to the elements that are about as great as a key.
func toKey(key []byte) route {
	return func(p *page) int {
		return sort.Search(len(p.below)-1, func(i int) bool { return bytes.Compare(p.below[i+1].least, key) > 0 })
	}
}

// toIndex returns the route to the position before the element with index *at. Each step makes *at relative to the
// chosen page.
func toIndex(at *int) route {
	return func(p *page) int {
		i := 0
		for ; i < len(p.below)-1 && *at > p.below[i].count; i++ {
			*at -= p.below[i].count
		}
		return i
	}
}

// find returns the index of the first element that is not less than key.
func (t *tree) find(key []byte) int {
	before, p, way := 0, t.root, toKey(key)
	for p.level > 0 {
		i := way(p)
		for _, r := range p.below[:i] {
			before += r.count
		}
		if p = t.open(&p.below[i]); p == nil {
			return 0
		}
	}
	return before + t.findIn(p, key)
}

// findIn is find within a leaf.
func (t *tree) findIn(leaf *page, key []byte) int {
	return sort.Search(t.count(leaf), func(i int) bool { return t.compare(leaf, i, key) >= 0 })
}

// longName is the size from which the hash of a name is cached. Such a name fills a page, so a leaf has few of them.
const longName = 4 << 10

// hashedName is a name with its hash.
type hashedName struct {
	name []byte
	hash uint64
}

// compare compares an element of a leaf with a key. One command can search a leaf a million times, and must not hash a
// long name each time.
func (t *tree) compare(leaf *page, i int, key []byte) int {
	element := t.element(leaf, i)
	name := element[0]
	if t.order != byHash || len(name) < longName {
		return t.order.compare(element, key)
	}
	if known := leaf.long; known == nil || len(known.name) != len(name) || &known.name[0] != &name[0] {
		leaf.long = &hashedName{name, t.order.number(element)}
	}
	if c := cmp.Compare(leaf.long.hash, binary.BigEndian.Uint64(key)); c != 0 {
		return c
	}
	return bytes.Compare(name, key[8:])
}

// element returns the items of an element of a leaf.
func (t *tree) element(leaf *page, i int) [][]byte { return leaf.items[i*t.width : (i+1)*t.width] }

// open returns a page below another; nil if it cannot be read.
func (t *tree) open(r *ref) *page {
	if r.page == nil {
		t.read([]*ref{r})
	}
	return r.page
}

// read reads pages, and reports false if one is missing. A page with an unexpected element count or checksum does not
// belong to this head. Either a delayed write has brought back a deleted page, or the ring has lost writes.
func (t *tree) read(refs []*ref) bool {
	ok := t.pages.read(refs)
	for _, r := range refs {
		switch {
		case r.page == nil:
		case t.count(r.page) != r.count, r.sum != 0 && r.sum != r.page.sum:
			t.pages.fail(absentError{r.id})
			r.page, ok = nil, false
		default:
			r.page.trust(t.pages.epoch)
		}
	}
	return ok
}

// slice appends the items of the elements with indexes in [from, to).
func (t *tree) slice(p *page, from, to int, items [][]byte) [][]byte {
	if from >= to {
		return items
	}
	if p.level == 0 {
		return append(items, p.items[from*t.width:to*t.width]...)
	}
	var closed []*ref
	t.each(p, from, to, func(r *ref, _, _ int) {
		if r.page == nil {
			closed = append(closed, r)
		}
	})
	if len(closed) > 0 && !t.read(closed) {
		return items
	}
	t.each(p, from, to, func(r *ref, from, to int) { items = t.slice(r.page, from, to, items) })
	return items
}

// each calls do for each child of p that overlaps [from, to), passing the overlap relative to that child.
func (t *tree) each(p *page, from, to int, do func(r *ref, from, to int)) {
	for i := 0; i < len(p.below) && to > 0; i++ {
		r := &p.below[i]
		n := r.count // do may change it
		if from < n {
			do(r, max(from, 0), min(to, n))
		}
		from, to = from-n, to-n
	}
}

// warm reads all leaves to which some keys lead.
func (t *tree) warm(keys [][]byte) {
	warm(t, keys, func(p *page, key []byte) (*ref, []byte) { return &p.below[toKey(key)(p)], key })
}

// warmIndexes prefetches the leaves that hold the elements at the given indexes.
func (t *tree) warmIndexes(indexes []int) {
	warm(t, indexes, func(p *page, at int) (r *ref, there int) {
		t.each(p, at, at+1, func(below *ref, at, _ int) { r, there = below, at })
		return r, there
	})
}

// warm reads the leaves to which some ways lead, level by level, so that many take as long as one. next says below
// which page a way goes on, and how.
func warm[T any](t *tree, ways []T, next func(p *page, way T) (*ref, T)) {
	ways, at := slices.Clone(ways), slices.Repeat([]*page{t.root}, len(ways))
	to := make([]*ref, len(ways))
	for level := t.root.level; level > 0; level-- {
		var closed []*ref
		seen := make(map[*ref]bool)
		for i := range ways {
			if to[i], ways[i] = next(at[i], ways[i]); to[i].page == nil && !seen[to[i]] {
				closed, seen[to[i]] = append(closed, to[i]), true
			}
		}
		if len(closed) > 0 && !t.read(closed) {
			return
		}
		for i, r := range to {
			at[i] = r.page
		}
	}
}

// edit changes the leaf to which a way leads.
func (t *tree) edit(way route, do func(leaf *page) (changed bool)) {
	t.editBelow(t.root, true, true, way, do)
	t.grow()
}

// editBelow is edit for a page and those below. first and last say that none of its level is before or behind it.
func (t *tree) editBelow(p *page, first, last bool, way route, do func(leaf *page) (changed bool)) {
	if p.level == 0 {
		before := t.size
		if do(p) {
			t.touch(p)
			p.grew(t.size - before)
		}
		return
	}
	i := way(p)
	r := &p.below[i]
	child := t.open(r)
	if child == nil {
		return
	}
	first, last = first && i == 0, last && i == len(p.below)-1
	t.editBelow(child, first, last, way, do)
	if !child.changed {
		return
	}
	t.touch(p) // it holds the child's checksum
	counted := r.count
	if r.count = t.count(child); r.count == 0 {
		t.drop(r, child.level)
		p.below = slices.Delete(p.below, i, i+1)
		return
	}
	p.grew(numberSize(r.count) - numberSize(counted))
	if pieces := t.split(child, t.limit(child), first, last); len(pieces) > 1 {
		p.atMost = 0
		pieces[0].id, pieces[0].least = r.id, r.least
		p.below = slices.Replace(p.below, i, i+1, pieces...)
	}
}

// grew records that the size of a page has changed by some bytes.
func (p *page) grew(bytes int) {
	if p.atMost != 0 {
		p.atMost += bytes
	}
}

// grow gives the tree another level if its root is too large, and takes one away that has a single page. A single
// element that is larger than a page stays below the root, or the head of a sorted set would have it twice.
func (t *tree) grow() {
	if t.pages == nil {
		return
	}
	for pieces := t.split(t.root, t.pages.sizes.Page, true, true); len(pieces) > 1 || len(pieces) == 1 && t.root.level == 0; pieces = t.split(t.root, t.pages.sizes.Page, true, true) {
		t.root = &page{level: t.root.level + 1, below: pieces}
	}
	for t.root.level > 0 && len(t.root.below) < 2 {
		if len(t.root.below) == 0 {
			t.root = &page{}
			return
		}
		only := &t.root.below[0]
		if t.open(only) == nil || only.page.level == 0 && only.page.size() > t.pages.sizes.Page {
			return
		}
		t.root = only.page
		t.pages.drop(only.id) // those below live on
	}
}

// cut removes the elements with indexes in [from, to).
func (t *tree) cut(from, to int) {
	if from < to {
		t.cutBelow(t.root, from, to)
		t.grow()
	}
}

func (t *tree) cutBelow(p *page, from, to int) {
	t.touch(p)
	if p.level == 0 {
		t.size -= sizeOf(p.items[from*t.width : to*t.width])
		p.items = slices.Delete(p.items, from*t.width, to*t.width)
		return
	}
	t.each(p, from, to, func(r *ref, from, to int) {
		switch {
		case to-from == r.count:
			t.drop(r, p.level-1)
		case t.open(r) != nil:
			t.cutBelow(r.page, from, to)
		}
		r.count -= to - from
	})
	p.below = slices.DeleteFunc(p.below, func(r ref) bool { return r.count == 0 })
}

// drop lets go of a page that is in no tree any more, and of all below.
func (t *tree) drop(r *ref, level int) {
	if read := t.pages.bytes; level > 0 && t.open(r) != nil { // else the change fails
		t.pages.bytes = read // the page does not stay in memory
		for i := range r.page.below {
			t.drop(&r.page.below[i], level-1)
		}
	}
	if level == 0 && r.page != nil {
		t.size -= sizeOf(r.page.items)
	}
	t.pages.drop(r.id)
}
