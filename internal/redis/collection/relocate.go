package collection

import (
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

// relocate writes all modified pages below the roots. It works upward, because a parent contains the IDs of its
// children, and a child's ID depends on whether its spare could be claimed.
func (p *pages) relocate(trees []*tree) {
	for _, level := range loaded(trees) {
		p.relocateLevel(level)
	}
}

// relocateLevel writes those of the pages that are modified.
func (p *pages) relocateLevel(level []child) {
	if p.began.IsZero() {
		p.began = p.sizes.runtime().Now().Round(0) // the monotonic clock may stop while a machine is suspended
	}
	var paired, others []child
	for _, c := range level {
		if !c.page.changed {
			continue
		}
		c.parent.changed = true
		if _, ok := spareOf(c.id); ok {
			paired = append(paired, c)
		} else {
			others = append(others, c)
		}
	}
	if p.err == nil {
		p.moveToNewKeys(append(others, p.moveToSpares(paired)...))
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

// moveToSpares writes pages to their spares, and returns the pages whose spare it could not claim.
func (p *pages) moveToSpares(children []child) (left []child) {
	gets := make([]node.Op, len(children))
	for i, c := range children {
		gets[i] = node.Op{Kind: node.OpGet, Key: p.keyOf(c.id ^ sideBit)}
	}
	var claims []node.Op
	var claiming []child
	for i, a := range p.do(gets) {
		c := children[i]
		if generation, _, _, ok := decodeStored(a.Result.Value); a.Err != nil || !ok || generation > p.generation {
			left = append(left, c)
			continue
		}
		claims = append(claims, p.put(c.id^sideBit, p.generation+1, c.seal(), a.Result.Version))
		claiming = append(claiming, c)
	}
	for i, a := range p.doInBatches(claims) {
		c := claiming[i]
		if a.Err != nil {
			left = append(left, c)
			continue
		}
		version := p.versions[c.id]
		if k, ok := p.kept[c.id]; ok {
			version = k.version
		}
		if !version.IsZero() {
			p.after.commit = append(p.after.commit, p.vacate(c.id, p.generation+1, version))
		}
		delete(p.kept, c.id)
		c.id ^= sideBit
		p.after.abort = append(p.after.abort, p.vacate(c.id, p.generation, a.Result.Version))
	}
	return left
}

// vacate returns an operation that turns a page into a spare, unless the page has been written since that version.
func (p *pages) vacate(id, generation uint64, version node.Version) node.Op {
	op := p.put(id, generation, emptyLeaf, version)
	op.Shrinks = true
	return op
}

// moveToNewKeys writes pages to keys that have never been used. Only a page that is rewritten gets a spare, so data
// that is written once pays nothing for pairs. Neither does a full store that is being drained.
func (p *pages) moveToNewKeys(children []child) {
	var ops []node.Op
	for _, c := range children {
		if !p.made[c.id] {
			p.drop(c.id)
			if c.id = p.newID(); !p.shrinks {
				c.id |= pairedBit
				ops = append(ops, p.put(c.id^sideBit, p.generation+1, emptyLeaf, node.Version{}))
			}
		}
		p.anew = append(p.anew, c.id)
		ops = append(ops, p.put(c.id, p.generation+1, c.seal(), node.Version{}))
	}
	p.create(ops)
}
