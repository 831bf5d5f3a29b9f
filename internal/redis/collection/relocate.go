package collection

import (
	"encoding/binary"
	"slices"

	"github.com/chordkv/chord/node"
)

// This file stores an update that modifies more pages than fit in a head. The update writes those pages to keys that
// the current head does not refer to, so the write of the new head still commits all of them at once.
//
// Moving each page to a new key would leave a tombstone for every page and update. A relocated page therefore gets a
// pair of keys and alternates between them. The key that is not in use, the spare, holds an empty leaf.
//
// An update claims a spare with a compare-and-swap, and only if the spare's generation is not higher than that of the
// update's head. A claim raises the generation, so concurrent updates cannot both succeed, and a reader with an older
// head gets ErrStale. A missing spare is never created again: an update with an outdated head could otherwise put its
// page where a reader expects the page of another update with the same generation.

// The two lowest bits of a page ID. Earlier versions chose them at random, so a paired ID may have no spare.
const (
	sideBit   = 1 // distinguishes the two keys of a pair
	pairedBit = 2
)

// spareOf returns the other ID of a pair, or false if id is not paired.
func spareOf(id uint64) (spare uint64, ok bool) { return id ^ sideBit, id&pairedBit != 0 }

// emptyLeaf is the content of a spare. No tree has an empty page below its root.
var emptyLeaf = (&page{}).encode()

// child is a page and the page that refers to it.
type child struct {
	*ref
	parent *page
}

// loaded returns the pages that are in memory, except for the roots, by level.
func loaded(trees []*tree) (levels [][]child) {
	var visit func(parent *page)
	visit = func(parent *page) {
		for len(levels) < parent.level {
			levels = append(levels, nil)
		}
		for i := range parent.below {
			if r := &parent.below[i]; r.page != nil {
				levels[parent.level-1] = append(levels[parent.level-1], child{r, parent})
				visit(r.page)
			}
		}
	}
	for _, t := range trees {
		visit(t.root)
	}
	return levels
}

// relocate writes all modified pages below the roots.
func (p *pages) relocate(trees []*tree) {
	changed := slices.DeleteFunc(slices.Concat(loaded(trees)...), func(c child) bool { return !c.page.changed })
	p.relocateAll(changed)
	if p.busy && !p.shrinks && holdMost(changed, trees) {
		// The next checkpoint will overwrite most of the old pages anyway. A sweep vacates the others.
		p.after.commit = nil
	}
}

// holdMost reports whether the leaves among some pages hold most elements of the trees.
func holdMost(children []child, trees []*tree) bool {
	elements := 0
	for _, c := range children {
		if c.page.level == 0 {
			elements += c.count
		}
	}
	return 2*elements > len(trees)*trees[0].len()
}

// relocateAll writes modified pages, among which children precede their parents. It writes them together, on the
// assumption that every claim succeeds. A page whose claim fails moves to a new key. So do its ancestors, which have
// been written with the wrong ID of their child.
func (p *pages) relocateAll(children []child) {
	p.begin()
	if p.err != nil {
		return
	}
	unclaimed := p.move(children, p.freeSpares(children))
	if len(unclaimed) == 0 || p.err != nil {
		return
	}
	var again []child
	for _, c := range children {
		if unclaimed[c.page] {
			again, unclaimed[c.parent] = append(again, c), true
			delete(p.made, c.id)
		}
	}
	p.move(again, nil)
}

// begin must be called before an update writes a page that no stored head refers to.
func (p *pages) begin() {
	if p.began.IsZero() {
		p.began = p.sizes.runtime().Now().Round(0) // the monotonic clock may stop while a machine is suspended
	}
}

// checkDuration must be called after the last such page has been written.
func (p *pages) checkDuration() {
	if !p.began.IsZero() && p.sizes.runtime().Now().Sub(p.began) > AbandonedAfter/2 {
		p.fail(errTooSlow)
	}
}

// errTooSlow ends a write before it stores the head, because a sweep may already have deleted the write's first pages.
var errTooSlow error = tooSlow{}

type tooSlow struct{}

func (tooSlow) Error() string {
	return "the write took too long and was canceled without changing the collection; run the command again"
}

// Unwrap makes callers treat the error like any other failure that applied nothing and can be retried.
func (tooSlow) Unwrap() error { return node.ErrUnreachable }

// freeSpares returns the version of each page's spare, if the page has one that this update may claim.
func (p *pages) freeSpares(children []child) map[*page]node.Version {
	gets := make([]node.Op, 0, len(children))
	var paired []*page
	for _, c := range children {
		if spare, ok := spareOf(c.id); ok {
			gets, paired = append(gets, node.Op{Kind: node.OpGet, Key: p.keyOf(spare)}), append(paired, c.page)
		}
	}
	spares := make(map[*page]node.Version, len(gets))
	for i, a := range p.do(gets) {
		if generation, _, _, ok := decodeStored(a.Result.Value); a.Err == nil && ok && generation <= p.generation {
			spares[paired[i]] = a.Result.Version
		}
	}
	return spares
}

// move writes pages to the given spares, and the other pages to new keys. It returns the pages whose spare it could not
// claim.
func (p *pages) move(children []child, spares map[*page]node.Version) (unclaimed map[*page]bool) {
	claims := make([]node.Op, 0, len(children))
	var creations []node.Op
	var claiming []child
	for _, c := range children {
		c.parent.changed = true
		if version, ok := spares[c.page]; ok {
			c.id ^= sideBit
			claims, claiming = append(claims, p.putSealed(c.ref, version)), append(claiming, c)
		} else {
			creations = p.moveToNewKey(c, creations)
		}
	}
	answers := p.doInBatches(append(claims, creations...))
	unclaimed = make(map[*page]bool)
	for i, c := range claiming {
		if answers[i].Err == nil {
			p.claimed(c.id, answers[i].Result.Version)
		} else {
			c.id ^= sideBit
			unclaimed[c.page] = true
		}
	}
	answers = answers[len(claiming):]
	for i, op := range creations {
		if answers[i].Err == nil {
			p.versions[binary.BigEndian.Uint64(op.Key[len(op.Key)-8:])] = answers[i].Result.Version
		}
	}
	p.finishCreating(creations, answers)
	return unclaimed
}

// claimed plans which key of a pair becomes the spare, now that a page has been written to id with that version.
func (p *pages) claimed(id uint64, version node.Version) {
	old := id ^ sideBit
	oldVersion := p.versions[old]
	if k, ok := p.kept[old]; ok {
		oldVersion = k.version
	}
	if !oldVersion.IsZero() {
		p.after.commit = append(p.after.commit, p.vacate(old, p.generation+1, oldVersion))
	}
	delete(p.kept, old)
	p.versions[id] = version
	p.after.abort = append(p.after.abort, p.vacate(id, p.generation, version))
}

// vacate returns an operation that turns a page into a spare, unless the page has been written since that version.
func (p *pages) vacate(id, generation uint64, version node.Version) node.Op {
	op := p.put(id, generation, emptyLeaf, version)
	op.Shrinks = true
	return op
}

// moveToNewKey appends the operations that write a page to a key that has never been used. Only a page that is
// rewritten gets a spare, so data that is written once pays nothing for pairs. Neither does a full store that is being
// drained.
func (p *pages) moveToNewKey(c child, ops []node.Op) []node.Op {
	if !p.made[c.id] {
		p.drop(c.id)
		if c.id = p.newID(); !p.shrinks {
			c.id |= pairedBit
			ops = append(ops, p.put(c.id^sideBit, p.generation+1, emptyLeaf, node.Version{}))
		}
	}
	p.anew = append(p.anew, c.id)
	return append(ops, p.putSealed(c.ref, node.Version{}))
}

// putSealed is put for a modified page of the next head. It seals the page, and encodes it directly into the value.
func (p *pages) putSealed(r *ref, version node.Version) node.Op {
	op := p.put(r.id, p.generation+1, nil, version)
	header := len(op.Value)
	op.Value = r.page.appendTo(slices.Grow(op.Value, r.page.encodedSize()), 0)
	r.sum = checksum(op.Value[header:])
	return op
}
