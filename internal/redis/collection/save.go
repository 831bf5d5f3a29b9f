package collection

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
)

// This file writes the pages of a collection, and deletes those that nobody needs.

const (
	maxBatch = 4 << 20 // bytes of pages that are written together
	maxGone  = 64      // pages that wait to be deleted
	deleted  = 512     // how many of them a change deletes, besides as many as it adds
)

// save makes the value of a collection with these trees.
func (p *pages) save(trees []*tree) ([]byte, error) {
	changed, size := changedBelow(trees)
	if size > p.sizes.Most/4 {
		var ops []node.Op
		for _, t := range trees {
			ops = p.writeAnew(t.root, ops)
		}
		p.write(ops)
		changed, size = nil, 0
	}
	for _, r := range changed {
		k := kept{body: r.page.encode(), version: p.versions[r.id]}
		if old, ok := p.kept[r.id]; ok {
			k.version = old.version
		}
		p.kept[r.id] = k
	}
	p.writeBack(changed, size)
	p.deleteGone()
	if p.err != nil {
		return nil, p.err
	}
	p.generation++
	value := p.encode(trees)
	if len(value) > p.sizes.Most {
		return nil, ErrTooMuch
	}
	return value, nil
}

// changedBelow returns the pages that were changed, but for the roots, and their size.
func changedBelow(trees []*tree) (changed []*ref, size int) {
	var look func(p *page)
	look = func(p *page) {
		for i := range p.below {
			r := &p.below[i]
			if r.page == nil {
				continue
			}
			if look(r.page); r.page.changed {
				changed, size = append(changed, r), size+r.page.size()
			}
		}
	}
	for _, t := range trees {
		look(t.root)
	}
	return changed, size
}

// writeAnew appends puts that store the modified pages below of under new keys. No reader knows those keys yet, so an
// update can write more pages this way than fit in a head.
func (p *pages) writeAnew(of *page, ops []node.Op) []node.Op {
	for i := range of.below {
		r := &of.below[i]
		if r.page == nil {
			continue
		}
		if ops = p.writeAnew(r.page, ops); !r.page.changed {
			continue
		}
		if !p.made[r.id] {
			p.drop(r.id)
			r.id, of.changed = p.newID(), true
		}
		p.anew = append(p.anew, r.id)
		ops = append(ops, node.Op{Kind: node.OpPut, Key: p.keyOf(r.id), Value: p.encodeStored(p.generation+1, r.page.encode()), If: node.IfAbsent, Shrinks: p.shrinks})
	}
	return ops
}

// write carries out writes, some at a time.
func (p *pages) write(ops []node.Op) {
	tries := 10 // that may be in vain
	for len(ops) > 0 && p.err == nil {
		n, size := 0, 0
		for n < len(ops) && size < maxBatch {
			size += len(ops[n].Value)
			n++
		}
		some := slices.Clone(ops[:n])
		ops = ops[n:]
		for i, a := range p.do(some) {
			switch {
			case errors.Is(a.Err, node.ErrUnknown) && tries > 0:
				tries--
				ops = append(ops, some[i])
			case errors.Is(a.Err, node.ErrCondition): // a try before has taken effect
			case a.Err != nil:
				p.fail(a.Err)
			}
		}
	}
}

// writeBack writes the pages that the previous head held to their own keys, if they no longer fit in the head beside
// the newly modified ones.
func (p *pages) writeBack(changed []*ref, size int) {
	now := make(map[uint64]bool, len(changed))
	for _, r := range changed {
		now[r.id] = true
	}
	var ids []uint64
	for id, k := range p.kept {
		if !now[id] {
			ids, size = append(ids, id), size+len(k.body)
		}
	}
	if size <= 4*p.sizes.Page {
		return
	}
	slices.Sort(ids)
	for range 10 {
		ops := make([]node.Op, len(ids))
		for i, id := range ids {
			k := p.kept[id]
			ops[i] = node.Op{Kind: node.OpPut, Key: p.keyOf(id), Value: p.encodeStored(p.generation, k.body), If: node.IfVersion, Version: k.version, Shrinks: p.shrinks}
			if k.version.IsZero() {
				ops[i].If = node.IfAbsent
			}
		}
		var others []uint64 // pages whose stored version is not the known one, or may not be
		for i, a := range p.do(ops) {
			switch {
			case a.Err == nil:
				delete(p.kept, ids[i])
			case errors.Is(a.Err, node.ErrCondition), errors.Is(a.Err, node.ErrUnknown):
				others = append(others, ids[i])
			default:
				p.fail(a.Err)
			}
		}
		if len(others) == 0 || p.err != nil {
			return
		}
		ids = p.lookAgain(others)
	}
	p.fail(ErrStale)
}

// lookAgain rereads the stored versions of pages that the head holds. It returns the pages that still have to be
// written.
func (p *pages) lookAgain(ids []uint64) (still []uint64) {
	ops := make([]node.Op, len(ids))
	for i, id := range ids {
		ops[i] = node.Op{Kind: node.OpGet, Key: p.keyOf(id)}
	}
	for i, a := range p.do(ops) {
		k := p.kept[ids[i]]
		generation, _, _, _ := decodeStored(a.Result.Value)
		switch {
		case a.Err != nil:
			p.fail(a.Err)
		case !a.Result.Found && !k.version.IsZero(): // a later change has deleted it
			p.fail(ErrStale)
		case a.Result.Found && generation >= p.generation: // somebody else was faster
			delete(p.kept, ids[i])
		default:
			k.version = a.Result.Version
			if !a.Result.Found {
				k.version = node.Version{}
			}
			p.kept[ids[i]] = k
			still = append(still, ids[i])
		}
	}
	return still
}

// deleteGone deletes some of the pages that the head has as gone, if there are many. What cannot be deleted now stays
// for the next change.
func (p *pages) deleteGone() {
	if p.older <= maxGone || p.err != nil {
		return
	}
	n := min(p.older, deleted+2*len(p.anew))
	p.gone = append(p.remove(p.gone[:n]), p.gone[n:]...)
}

// remove deletes pages, and returns those that it could not delete.
func (p *pages) remove(ids []uint64) (left []uint64) {
	ops := make([]node.Op, len(ids))
	for i, id := range ids {
		ops[i] = node.Op{Kind: node.OpDelete, Key: p.keyOf(id)}
	}
	for i, a := range p.do(ops) {
		if a.Err != nil {
			left = append(left, ids[i])
		}
	}
	return left
}

// Free deletes the pages of a collection after its head, value, has been overwritten or deleted.
func Free(key, value []byte, ring Ring) error {
	p := newPages(key, ring, SizesFor(math.MaxInt))
	roots := p.decode(value)
	if roots == nil {
		return errCorrupt
	}
	p.generation = math.MaxUint64 // whatever is there is to go
	for _, root := range roots {
		p.free(root)
	}
	if left := p.remove(append(slices.Collect(maps.Keys(p.kept)), p.gone...)); p.err == nil && len(left) > 0 {
		p.err = errLeft
	}
	return p.err
}

var errLeft = errors.New("some pages could not be deleted")

// free deletes all below a page. What is missing was deleted before.
func (p *pages) free(of *page) {
	refs, ids := make([]*ref, len(of.below)), make([]uint64, len(of.below))
	for i := range of.below {
		refs[i], ids[i] = &of.below[i], of.below[i].id
	}
	if of.level > 1 {
		p.read(refs)
		if p.bytes = 0; errors.Is(p.err, ErrStale) {
			p.err = nil
		}
		for _, r := range refs {
			if r.page != nil {
				p.free(r.page)
			}
		}
	}
	if p.err == nil && len(p.remove(ids)) > 0 {
		p.err = errLeft
	}
}
