package collection

import (
	"slices"

	"github.com/chordkv/chord/node"
)

// A capped stream drops a page for each page that it adds. Deleting those pages would leave tombstones at the rate of
// the writes. The head of a stream therefore lists a limited number of dropped pages as reusable, and new pages take
// over their keys. Other collections cannot do that, because earlier releases must be able to open their heads.
//
// A reused key is safe for the same reason as a modified page: the new contents start in the head, and are written back
// with a higher generation than the old contents have. A page moves from a tree to the list within one update, and a
// [Sweep] treats the list as in use, so no delete of a reusable page is ever in flight.

const (
	hasReusable = 0x80 // a flag in the head's number of trees

	minReusable = 32  // this many newer pages are dropped before a page is reused, for the sake of readers of older heads
	maxReusable = 256 // further pages are deleted
)

// reuse gives reusable IDs to the new pages among those that the head will hold.
func (p *pages) reuse(changed []*ref) {
	for _, r := range changed {
		if len(p.reusable) > minReusable && p.made[r.id] {
			r.id, p.reusable = p.reusable[0], p.reusable[1:]
		}
	}
}

// retire makes pages that the update has dropped reusable, and returns them. A paired page has a second key, and a
// spilled page already has the generation of the new head, so neither qualifies.
func (p *pages) retire() (retired []uint64) {
	if !p.reuses {
		return nil
	}
	left := slices.DeleteFunc(p.gone[p.older:], func(id uint64) bool {
		if _, paired := spareOf(id); paired || p.spilled[id] || len(p.reusable) >= maxReusable {
			return false
		}
		p.reusable, retired = append(p.reusable, id), append(retired, id)
		return true
	})
	p.gone = p.gone[:p.older+len(left)]
	return retired
}

// vacateRetired frees the contents of the pages that an update has retired, unless they have been reused since.
func (p *pages) vacateRetired() {
	for ids := range slices.Chunk(p.after.retired, readAtOnce) {
		gets := make([]node.Op, len(ids))
		for i, id := range ids {
			gets[i] = node.Op{Kind: node.OpGet, Key: p.keyOf(id)}
		}
		var puts []node.Op
		for i, a := range p.do(gets) {
			if generation, _, body, ok := decodeStored(a.Result.Value); ok && generation < p.generation && len(body) > len(emptyLeaf) {
				puts = append(puts, p.vacate(ids[i], generation, a.Result.Version))
			}
		}
		p.do(puts)
	}
}
