package collection

import (
	"encoding/binary"

	"github.com/chordkv/chord/node"
)

// Every update stores the head again, so a long log in the head is expensive. A checkpoint is expensive too if the
// updates are scattered over many pages. Such a collection therefore moves the effects out of its head whenever they
// fill a page. The resulting page, a segment, is a leaf with the effects as its only item, and the head lists its ID.
//
// A segment is written once, to a new key, before the first head that lists it. Like any page that an update writes
// ahead of its head, it has a higher generation than the base, so a Sweep leaves it alone in the meantime. The next
// checkpoint reaches that generation, and drops all segments.

const (
	// maxSegments limits how much a server replays when it takes a collection over.
	maxSegments = 32
	// minScattered is the number of modified pages from which a segment is clearly cheaper than a checkpoint.
	minScattered = 2 * logPages
)

// wantsSegment reports whether the effects in the head should move to a segment. A collection that had to be replayed
// may not stay in the cache, so its log stays short. An update that only removes elements must not need more space.
func (c *Collection) wantsSegment() bool {
	l, segments := &c.log, len(c.pages.segments)
	if len(l.effects) <= c.sizes.Page || segments >= maxSegments || l.replayed || c.onlyRemoved {
		return false
	}
	return c.all.root.changedPages()+c.names.root.changedPages() >= minScattered+segments
}

// changedPages counts the modified pages below p, which may be nil.
func (p *page) changedPages() (n int) {
	if p == nil {
		return 0
	}
	for i := range p.below {
		if child := p.below[i].page; child != nil && child.changed {
			n += 1 + child.changedPages()
		}
	}
	return n
}

// writeSegment moves the effects in the head to a new segment.
func (c *Collection) writeSegment() {
	l, p := &c.log, c.pages
	p.begin()
	id := p.sizes.runtime().Uint64() &^ pairedBit
	p.shrinks = false
	p.anew = append(p.anew, id)
	p.create([]node.Op{p.put(id, p.generation+1, (&page{items: [][]byte{l.effects}}).encode(), node.Version{})})
	p.checkDuration()
	p.segments = append(p.segments, id)
	p.decoded += 2 * cap(l.effects) // items still refer to this buffer, and to its predecessors
	l.effects = make([]byte, 0, c.sizes.Page+c.sizes.Page/4)
}

// readSegments returns the effects in each segment. It returns nil after a failure.
func (p *pages) readSegments() (effects [][]byte) {
	gets := make([]node.Op, len(p.segments))
	for i, id := range p.segments {
		gets[i] = node.Op{Kind: node.OpGet, Key: p.keyOf(id)}
	}
	for i, a := range p.do(gets) {
		generation, _, body, _ := decodeStored(a.Result.Value)
		segment := parsePage(body)
		switch {
		case a.Err != nil:
			p.fail(a.Err)
		case !a.Result.Found:
			p.fail(absentError{p.segments[i]})
		case segment == nil || len(segment.items) != 1 || generation != p.generation+1:
			p.fail(errCorrupt)
		default:
			effects = append(effects, segment.items[0])
			p.decoded += len(body)
		}
	}
	if p.err != nil {
		return nil
	}
	return effects
}

// appendIDs appends the length and the bytes of a list of page IDs.
func appendIDs(b []byte, ids []uint64) []byte {
	b = binary.AppendUvarint(b, uint64(8*len(ids)))
	for _, id := range ids {
		b = binary.BigEndian.AppendUint64(b, id)
	}
	return b
}

// cutIDs is the inverse of appendIDs.
func cutIDs(b []byte) (ids []uint64, rest []byte, ok bool) {
	list, rest, ok := cut(b)
	if !ok || len(list)%8 != 0 {
		return nil, nil, false
	}
	ids = make([]uint64, len(list)/8)
	for i := range ids {
		ids[i] = binary.BigEndian.Uint64(list[8*i:])
	}
	return ids, rest, true
}

// shrinkRoot moves the children of a large root one level down. The roots are part of the base, which every update of
// a log stores again.
func (t *tree) shrinkRoot() {
	size := t.root.size()
	if len(t.root.below) < 4 || size <= t.pages.sizes.Page/8 {
		return
	}
	if pieces := t.split(t.root, size*3/4, true, true); len(pieces) > 1 {
		t.root = &page{level: t.root.level + 1, below: pieces}
	}
}
