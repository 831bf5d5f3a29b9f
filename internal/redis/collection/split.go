package collection

import "slices"

// This file splits pages that have become too large.

// limit returns the size above which an edit splits a page below the root. A change of a member's score rewrites up to
// three leaves for a few bytes, and tends to recur, so it leaves smaller pages behind.
func (t *tree) limit(p *page) int {
	switch {
	case !t.rescoring:
		return t.pages.sizes.Page
	case p.level == 0:
		return t.pages.sizes.Page / 4
	}
	return t.pages.sizes.Page / 2
}

// split returns the pages that replace a page, which is the page itself unless it is too large.
func (t *tree) split(p *page, most int, first, last bool) []ref {
	if p.atMost == 0 || p.atMost > most {
		p.atMost = p.size()
	}
	if p.atMost <= most {
		return nil
	}
	var sizes []int
	if p.level > 0 {
		for i := range p.below {
			sizes = append(sizes, p.below[i].size())
		}
	} else {
		for element := range slices.Chunk(p.items, t.width) {
			sizes = append(sizes, sizeOf(element))
		}
	}
	var pieces []ref
	from := 0
	least := 1
	if p.level > 0 {
		least = 2 // however long the keys between them are, or there would be no end of levels
	}
	for _, n := range parts(sizes, least, most, first, last) {
		piece := &page{level: p.level, changed: true}
		r := ref{id: t.pages.newID(), page: piece}
		if to := from + n; p.level > 0 {
			piece.below, r.least = slices.Clone(p.below[from:to]), p.below[from].least
		} else {
			piece.items = slices.Clone(p.items[from*t.width : to*t.width])
			if t.order != unordered && from > 0 {
				r.least = between(t.order.key(p.items[(from-1)*t.width:from*t.width]), t.order.key(piece.items[:t.width]))
			}
		}
		r.count = t.count(piece)
		pieces, from = append(pieces, r), from+n
	}
	return pieces
}

// between returns the shortest key that is greater than one and not greater than another.
func between(less, key []byte) []byte {
	n := 0
	for n < len(less) && n < len(key) && less[n] == key[n] {
		n++
	}
	return key[:min(n+1, len(key))]
}

// parts says how many elements, of these sizes, each page gets: as many as the least, but for what is left over. Where
// a tree grows at one end, as that of a queue does, the pages behind are full; elsewhere there is room for more
// everywhere.
func parts(sizes []int, least, most int, first, last bool) []int {
	total := 0
	for _, size := range sizes {
		total += size
	}
	enough := most
	if first == last {
		enough = total/(total/most+1) + 1
	}
	reverse := first && !last // then what is left over is in front
	if reverse {
		sizes = slices.Clone(sizes)
		slices.Reverse(sizes)
	}
	parts, filled := []int{0}, 0
	for _, size := range sizes {
		if parts[len(parts)-1] >= least && (filled >= enough || filled+size > most) {
			parts, filled = append(parts, 0), 0
		}
		parts[len(parts)-1]++
		filled += size
	}
	if reverse {
		slices.Reverse(parts)
	}
	return parts
}
