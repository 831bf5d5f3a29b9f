package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
)

// committed is the lowest generation that proves that a collection's first head was stored, because only an update of
// an existing head writes such a page. The update that creates a collection adds an empty page of this generation
// afterward, the commit marker. Its page ID is the ID of the collection.
const committed = 2

// AbandonedAfter is the age at which servers delete the pages of an update that never stored its head. An update that
// has taken half as long fails.
const AbandonedAfter = time.Hour

// readAtOnce is how many pages of unknown size are read together. One page can be as large as a value.
const readAtOnce = 16

// PageSet is stored pages of one collection. It need not contain all of them.
type PageSet struct {
	Prefix string   // the common prefix of their keys
	IDs    []uint64 // the rest of each key
}

// PageSets groups pages by collection. Its keys are the prefixes.
type PageSets map[string]*PageSet

// Add adds the page that is stored at key, and returns its set. It returns nil if key is not a page key.
func (s PageSets) Add(key []byte) *PageSet {
	if _, ok := OfPage(key); !ok {
		return nil
	}
	prefix, id := key[:len(key)-8], binary.BigEndian.Uint64(key[len(key)-8:])
	set := s[string(prefix)]
	if set == nil {
		set = &PageSet{Prefix: string(prefix)}
		s[set.Prefix] = set
	}
	set.IDs = append(set.IDs, id)
	return set
}

func (s *PageSet) key(id uint64) []byte { return binary.BigEndian.AppendUint64([]byte(s.Prefix), id) }

// Sweep finds pages that a writer has left behind, for example because it crashed. It can run at any time, and
// concurrently with updates. A page is obsolete in three cases:
//
//   - The head does not refer to the page, and the page's generation is not higher than the head's. An update stores
//     its pages with a higher generation than that of the head it has read, so no later head can refer to this version
//     of the page.
//   - The collection was committed, and no key holds its head. The head can only be at the key that the pages name, or
//     at a key in the forwarding record (see rename.go). A deleted collection never returns.
//   - No head refers to the page, and it is older than Abandoned allows. Only this case depends on time, because the
//     pages of an update in flight look exactly like those of a crashed update.
type Sweep struct {
	// Ring must execute linearizable reads.
	Ring Ring
	// Peek reads the pages that may be obsolete. Its results may be outdated, because each deletion is conditional on the
	// version that Peek returned.
	Peek Ring
	// Abandoned reports whether an update that wrote a page with this version can no longer be in flight. The result
	// must already have been true when the call of Examine began.
	Abandoned func(written node.Version) bool
}

// Findings is the result of [Sweep.Examine].
type Findings struct {
	Key  []byte       // the user's key; nil if none of the pages exists
	Head node.Version // the version of that key on which the findings are based

	Deletes []node.Op // one conditional delete for each obsolete page
	Shrinks []node.Op // conditional puts that replace outdated copies of pages with smaller ones
	// Undecided is true if a later sweep may find more, even if neither the key nor the pages change.
	Undecided bool
}

// storedPage is what a Sweep needs to know of a page.
type storedPage struct {
	id, generation uint64
	version        node.Version
	empty          bool
	named          bool // the page names Findings.Key
}

// Examine finds the obsolete pages in a set, and changes nothing. It leaves a collection undecided if the collection is
// corrupt, or changes while its tree is being read.
func (s Sweep) Examine(set PageSet) (f Findings, err error) {
	for ids := set.IDs; f.Key == nil; ids = ids[min(readAtOnce, len(ids)):] {
		if len(ids) == 0 {
			return f, nil
		}
		if _, err := s.peek(&set, ids[:min(readAtOnce, len(ids))], &f); err != nil {
			return f, err
		}
	}
	at, err := s.locate(&set, &f)
	switch {
	case err != nil:
	case at.live:
		err = s.examineLive(&set, at.head, &f)
	default:
		err = s.examineHeadless(&set, at.marked, &f)
	}
	if errors.Is(err, ErrStale) || errors.Is(err, node.ErrCorrupt) {
		return Findings{Key: f.Key, Undecided: true}, nil
	}
	return f, err
}

// peek returns those of the pages that exist. If f.Key is nil, the first page sets it.
func (s Sweep) peek(set *PageSet, all []uint64, f *Findings) (found []storedPage, err error) {
	for ids := range slices.Chunk(all, readAtOnce) {
		gets := make([]node.Op, len(ids))
		for i, id := range ids {
			gets[i] = node.Op{Kind: node.OpGet, Key: set.key(id)}
		}
		for i, a := range s.Peek(gets) {
			if a.Err != nil {
				return nil, a.Err
			}
			generation, key, body, ok := decodeStored(a.Result.Value)
			if ok && f.Key == nil && len(key) > 0 {
				f.Key = bytes.Clone(key)
			}
			if ok {
				found = append(found, storedPage{ids[i], generation, a.Result.Version, bytes.Equal(body, emptyLeaf), bytes.Equal(key, f.Key)})
			}
		}
	}
	return found, nil
}

// locate finds the head of the set's collection, and notes its key and version in f.
func (s Sweep) locate(set *PageSet, f *Findings) (at location, err error) {
	if err = at.look(s.Ring, f.Key, set.Collection()); err == nil && !at.live {
		err = at.follow(s.Ring, set)
	}
	if f.Head = at.head.Version; at.live {
		f.Key = at.key
	}
	return at, err
}

// Collection returns the ID of the collection that the pages belong to.
func (s *PageSet) Collection() ID { return ID([]byte(s.Prefix[len(s.Prefix)-len(ID{}):])) }

func (f *Findings) obsolete(set *PageSet, page storedPage) {
	f.Deletes = append(f.Deletes, node.Op{Kind: node.OpDelete, Key: set.key(page.id), If: node.IfVersion, Version: page.version})
}

// examineHeadless examines a collection that has been deleted or replaced, or whose first head has not been stored.
func (s Sweep) examineHeadless(set *PageSet, marked bool, f *Findings) error {
	found, err := s.peek(set, set.IDs, f)
	if err != nil {
		return err
	}
	wasCommitted := marked || slices.ContainsFunc(found, func(p storedPage) bool { return p.named && p.generation >= committed })
	if !wasCommitted && slices.ContainsFunc(found, func(p storedPage) bool { return !s.Abandoned(p.version) }) {
		f.Undecided = true
		return nil
	}
	// The first head may have been stored after the key was read, so only a read after the proof counts.
	at, err := s.locate(set, f)
	if err != nil || at.live {
		f.Undecided = true
		return err
	}
	for _, proof := range []bool{false, true} { // the proof goes last, in case the deletion is interrupted
		for _, page := range found {
			if page.generation >= committed == proof && (page.named || at.renamed) {
				f.obsolete(set, page)
			}
		}
	}
	return nil
}

// examineLive examines a collection whose key holds its head.
func (s Sweep) examineLive(set *PageSet, head node.Result, f *Findings) error {
	c, ok := openBase(head.Form, f.Key, head.Value, s.Ring, SizesFor(math.MaxInt))
	if !ok {
		return errCorrupt
	}
	p, inUse := c.pages, make(map[uint64]bool)
	for _, t := range c.trees() {
		t.mark(t.root, inUse)
	}
	for _, id := range slices.Concat(p.reusable, p.segments) {
		inUse[id] = true
	}
	if p.err != nil {
		return p.err
	}
	// An inner page is certain to belong to a head only while that head is current. See tree.read.
	if len(p.versions) > 0 {
		if _, err := s.locate(set, f); err != nil {
			return err
		} else if f.Head != head.Version {
			return ErrStale
		}
	}
	unused, err := s.peek(set, slices.DeleteFunc(slices.Clone(set.IDs), func(id uint64) bool { return inUse[id] || id == p.id }), f)
	for _, page := range unused {
		other, paired := spareOf(page.id)
		switch {
		case paired && inUse[other] && page.empty:
		case paired && inUse[other] && page.generation <= p.generation:
			f.Shrinks = append(f.Shrinks, p.vacate(page.id, p.generation, page.version))
		case page.generation <= p.generation, s.Abandoned(page.version):
			f.obsolete(set, page)
		default:
			f.Undecided = true
		}
	}
	f.Shrinks = append(f.Shrinks, p.shrinkStored()...)
	return err
}

// mark adds the IDs of all pages below p to a set. It reads only inner pages, and does not keep them in memory.
func (t *tree) mark(p *page, ids map[uint64]bool) {
	refs := make([]*ref, len(p.below))
	for i := range p.below {
		refs[i], ids[p.below[i].id] = &p.below[i], true
	}
	if t.pages.bytes = 0; p.level < 2 || !t.read(refs) {
		return
	}
	for _, r := range refs {
		t.mark(r.page, ids)
		r.page = nil
	}
}
