package collection

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// large begins the value of a collection that has pages, its head:
//
//	large | id (8) | generation
//	number of trees (1), then for each: length, root
//	length and ids (8 each) of reusable pages, if the number of trees includes hasReusable: see reuse.go
//	number of kept pages, then for each: id (8), version (16), length, page
//	ids of dropped pages (8 each)
//	substitute tag (7), if there is one: see placement.go
//
// A head can also hold a log: see log.go.
//
// Numbers without a size are as binary.AppendUvarint writes them. A page is its level, and then
//
//	of a leaf   length and bytes of each item
//	else        of each page below: id (8), elements, length of the least key, that key
const large = node.Paged

const headBytes = 1 + node.PagedID

// Large reports whether value, which must hold a collection, is the head of a paged one.
func Large(value []byte) bool { return len(value) > headBytes && value[0] == large }

// encode writes the head.
func (p *pages) encode(trees []*tree) []byte {
	size := 64 + len(trees)*p.sizes.Page + 8*(len(p.gone)+len(p.reusable))
	for _, k := range p.kept {
		size += 24 + itemSize(len(k.body))
	}
	head := binary.BigEndian.AppendUint64(append(make([]byte, 0, size), large), p.id)
	head = append(binary.AppendUvarint(head, p.generation), byte(len(trees)))
	if len(p.reusable) > 0 {
		head[len(head)-1] |= hasReusable
	}
	for _, t := range trees {
		head = appendItem(head, t.root.encodeIn(p.generation))
	}
	if len(p.reusable) > 0 {
		head = appendIDs(head, p.reusable)
	}
	head = binary.AppendUvarint(head, uint64(len(p.kept)))
	for _, id := range slices.Sorted(maps.Keys(p.kept)) {
		k := p.kept[id]
		head = binary.BigEndian.AppendUint64(head, id)
		head = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(head, k.version.Time), k.version.Origin)
		head = appendItem(head, k.body)
	}
	for _, id := range p.gone {
		head = binary.BigEndian.AppendUint64(head, id)
	}
	return append(head, p.tag...)
}

// decode reads a head, apart from the effects, and returns the roots of its trees, or nil if the head is invalid.
func (p *pages) decode(head []byte) (roots []*page) {
	parts, ok := splitHead(head)
	if !ok {
		return nil
	}
	base := parts.base
	p.segments = parts.segments
	p.id = binary.BigEndian.Uint64(head[1:])
	var n int
	if p.generation, n = binary.Uvarint(base); n <= 0 {
		return nil
	}
	rest := base[n:]
	if len(rest) == 0 {
		return nil
	}
	trees := rest[0]
	rest = rest[1:]
	for range trees &^ hasReusable {
		root, behind, ok := cut(rest)
		page := parsePage(root)
		if !ok || page == nil {
			return nil
		}
		roots, rest = append(roots, page), behind
	}
	if trees&hasReusable != 0 {
		if p.reusable, rest, ok = cutIDs(rest); !ok {
			return nil
		}
	}
	p.keptFrom = len(base) - len(rest)
	count, n := binary.Uvarint(rest)
	if n <= 0 {
		return nil
	}
	for rest = rest[n:]; count > 0; count-- {
		if len(rest) < 24 {
			return nil
		}
		body, behind, ok := cut(rest[24:])
		if !ok {
			return nil
		}
		version := node.Version{Time: binary.BigEndian.Uint64(rest[8:]), Origin: binary.BigEndian.Uint64(rest[16:])}
		p.kept[binary.BigEndian.Uint64(rest)], rest = kept{body, version}, behind
	}
	p.keptTo = len(base) - len(rest)
	for ; len(rest) >= 8; rest = rest[8:] {
		p.gone = append(p.gone, binary.BigEndian.Uint64(rest))
	}
	if p.older = len(p.gone); len(rest) == ring.NearTagBytes {
		p.tag = rest
	} else if len(rest) > 0 {
		return nil
	}
	p.findEpoch(roots)
	return roots
}

// encode writes a page.
func (p *page) encode() []byte { return p.encodeIn(0) }

// encodeIn is encode for the root of a head with the given generation.
func (p *page) encodeIn(generation uint64) []byte {
	return p.appendTo(make([]byte, 0, p.encodedSize()), generation)
}

// encodedSize is an upper bound on the size of an encoded page.
func (p *page) encodedSize() int { return 1 + p.size() + checksumsSize(len(p.below)) }

func (p *page) appendTo(b []byte, generation uint64) []byte {
	b = append(b, byte(p.level))
	for _, item := range p.items {
		b = appendItem(b, item)
	}
	for i := range p.below {
		r := &p.below[i]
		least := r.least
		if i == 0 {
			least = p.encodeChecksums(generation)
		}
		b = binary.BigEndian.AppendUint64(b, r.id)
		b = appendItem(binary.AppendUvarint(b, uint64(r.count)), least)
	}
	return b
}

// size is how many bytes a page has behind its level.
func (p *page) size() int {
	n := sizeOf(p.items)
	for i := range p.below {
		n += p.below[i].size()
	}
	return n
}

func (r *ref) size() int { return 8 + numberSize(r.count) + itemSize(len(r.least)) }

// countRefs returns how many references an inner page has behind its level, if the page is valid.
func countRefs(b []byte) (n int) {
	for ; len(b) > 8; n++ {
		_, size := binary.Uvarint(b[8:])
		_, b, _ = cut(b[8+max(size, 0):])
	}
	return n
}

// parsePage reads what encode writes, and shares its bytes. It returns nil if that is no page.
func parsePage(b []byte) *page {
	if len(b) == 0 {
		return nil
	}
	p := &page{level: int(b[0]), sum: checksum(b)}
	if p.level == 0 {
		var ok bool
		if p.items, ok = parseItems(b[1:], nil); !ok {
			return nil
		}
		return p
	}
	p.below = make([]ref, 0, countRefs(b[1:])+1) // with room for a split
	for b = b[1:]; len(b) > 0; {
		if len(b) < 8 {
			return nil
		}
		r := ref{id: binary.BigEndian.Uint64(b)}
		count, n := binary.Uvarint(b[8:])
		if n <= 0 || count == 0 || count > 1<<48 {
			return nil
		}
		var ok bool
		if r.least, b, ok = cut(b[8+n:]); !ok {
			return nil
		}
		r.count = int(count)
		p.below = append(p.below, r)
	}
	if len(p.below) == 0 {
		return nil
	}
	p.decodeChecksums()
	return p
}
