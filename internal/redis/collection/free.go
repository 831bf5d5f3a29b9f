package collection

import (
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
)

// This file frees the pages that an update or a deletion has made obsolete. If the writer fails to do so, a Sweep finds
// the pages later.

const (
	maxGone = 64  // dropped pages that a head lists before updates start to shorten the list
	deleted = 512 // how many entries an update removes from that list, besides twice the pages that it creates

	// ReaderGrace is how long a few dropped pages stay. It lets clients read a whole queue while workers consume it.
	ReaderGrace = 5 * time.Second
)

// followUp is the work that remains once the outcome of an update is known.
type followUp struct {
	commit  []node.Op // to execute if the new head was stored
	abort   []node.Op // to execute if it was not
	dropped []uint64  // pages that the new head no longer refers to
	retired []uint64  // more such pages, which the new head lists as reusable
	shrunk  bool      // pages in the new head may be much smaller than their stored copies
}

// Cleanup frees the space of elements that an update has removed.
type Cleanup struct {
	// Delay is how long the caller should wait before it calls Run, for the sake of readers of the previous head.
	Delay time.Duration

	pages *pages // holds only the names of the collection and its dropped pages
	owner Ring   // see Confine
}

// Confine makes a Cleanup use owner in place of the argument of Run, unless owner is nil; see
// contract.OwnerTag.LaterPages. It is not a method, because package rpc/collection exports the type.
func Confine(c *Cleanup, owner Ring) { c.owner = owner }

// Commit finishes an update. Call it only after the result of [Collection.Value] has been stored. It returns the work
// that can be done in the background, or nil if there is none. Failures are ignored, because they only waste space
// until the next [Sweep].
func (c *Collection) Commit(ring Ring) *Cleanup {
	p := c.pages
	if p == nil {
		return nil
	}
	p.ring = ring
	if p.generation == 1 && len(p.anew) > 0 {
		p.after.commit = append(p.after.commit, p.put(p.id, committed, emptyLeaf, node.Version{}))
	}
	p.do(p.after.commit)
	if len(p.after.dropped) == 0 && len(p.after.retired) == 0 && !p.after.shrunk {
		return nil
	}
	// The contents must not stay in memory during the delay. Neither may the head, which the tag aliases, nor the
	// Runtime, which can refer to a whole batch of commands.
	names := pages{
		sizes: p.sizes, key: slices.Clone(p.key), id: p.id, generation: p.generation, tag: slices.Clone(p.tag),
		after: followUp{dropped: p.after.dropped, retired: p.after.retired, shrunk: p.after.shrunk},
	}
	names.sizes.Runtime = nil
	cleanup := &Cleanup{pages: &names}
	if len(p.after.dropped) <= maxGone && c.all.size > -maxGone*p.sizes.Page {
		cleanup.Delay = ReaderGrace
	}
	return cleanup
}

// Run frees the space. It is safe at any time, whatever has happened to the collection since the update, unless a forced
// election has undone that update.
func (c *Cleanup) Run(ring Ring) {
	if c.owner != nil {
		ring = c.owner
	}
	p := c.pages
	p.ring = ring
	p.remove(p.after.dropped)
	p.vacateRetired()
	if !p.after.shrunk {
		return
	}
	now := newPages(p.key, ring, p.sizes)
	if a := ring([]node.Op{{Kind: node.OpGet, Key: p.key}})[0]; a.Result.Form != node.Plain && now.decode(a.Result.Value) != nil {
		now.do(now.shrinkStored())
	}
}

// shrinkStored returns operations that write pages from the head over their outdated copies, where that frees space.
// Otherwise only a later update would do so.
func (p *pages) shrinkStored() (ops []node.Op) {
	p.shrinks = true
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(p.kept)), readAtOnce) {
		gets := make([]node.Op, len(ids))
		for i, id := range ids {
			gets[i] = node.Op{Kind: node.OpGet, Key: p.keyOf(id)}
		}
		for i, a := range p.do(gets) {
			body := p.kept[ids[i]].body
			if generation, _, old, ok := decodeStored(a.Result.Value); ok && generation < p.generation && len(old) > 2*len(body) {
				ops = append(ops, p.put(ids[i], p.generation, body, a.Result.Version))
			}
		}
	}
	return ops
}

// deleteGone shortens a long list of dropped pages in the head. A Cleanup has usually deleted them already, but the
// head does not record that. A page that cannot be deleted now stays in the list.
func (p *pages) deleteGone() {
	if p.older <= maxGone || p.err != nil {
		return
	}
	n := min(p.older, deleted+2*len(p.anew))
	p.gone = append(p.remove(p.gone[:n]), p.gone[n:]...)
}

// remove deletes pages and their spares, and returns the pages that it could not delete. The condition avoids a
// tombstone for a page that was deleted before, or that never left the head.
func (p *pages) remove(ids []uint64) (left []uint64) {
	var ops []node.Op
	var of []uint64
	for _, id := range ids {
		ops, of = append(ops, node.Op{Kind: node.OpDelete, Key: p.keyOf(id), If: node.IfPresent}), append(of, id)
		if spare, ok := spareOf(id); ok {
			ops, of = append(ops, node.Op{Kind: node.OpDelete, Key: p.keyOf(spare), If: node.IfPresent}), append(of, id)
		}
	}
	for i, a := range p.do(ops) {
		if a.Err != nil && !errors.Is(a.Err, node.ErrCondition) {
			left = append(left, of[i])
		}
	}
	return slices.Compact(left)
}

// Free deletes the pages of a collection after its head, value, has been overwritten or deleted.
func Free(key, value []byte, ring Ring) error {
	p := newPages(key, ring, SizesFor(math.MaxInt))
	roots := p.decode(value)
	if roots == nil {
		return errCorrupt
	}
	p.generation = math.MaxUint64 // no stored page is too new to be deleted
	for _, root := range roots {
		p.free(root)
	}
	p.removeAll(slices.Concat(slices.Sorted(maps.Keys(p.kept)), p.gone, p.reusable, p.segments))
	p.removeAll([]uint64{p.id}) // the commit marker goes last, so that a Sweep can finish an interrupted Free
	return p.err
}

var errLeft = errors.New("some pages could not be deleted")

// removeAll is like remove, but fails if a page is left. It does nothing after an earlier failure.
func (p *pages) removeAll(ids []uint64) {
	if p.err == nil && len(p.remove(ids)) > 0 {
		p.err = errLeft
	}
}

// free deletes all pages below a page. A missing page was deleted by an earlier attempt.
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
	p.removeAll(ids)
}
