package collection

import (
	"errors"
	"math"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node"
)

// Verify reads every page of a large collection, given r, the result of a get of its key. It holds only a few pages in
// memory at a time. It returns an error that wraps node.ErrCorrupt if a page is missing or is not the one that the head
// expects, or if the log in the head cannot be replayed.
//
// If a concurrent update replaces a page, Verify continues at the same position with the new head.
func Verify(ring Ring, key []byte, r node.Result) error {
	var tree, done int // the tree that is being read, and the number of its elements that have been verified
	var losses Losses
	for r.Found && r.Form != node.Plain && !r.Manifest && Large(r.Value) {
		sizes := SizesFor(math.MaxInt)
		sizes.Read = math.MaxInt / 2
		c, ok := openBase(r.Form, key, r.Value, ring, sizes)
		if !ok {
			return errCorrupt
		}
		for trees := c.trees(); c.Err() == nil; tree, done = tree+1, 0 {
			if tree >= len(trees) {
				if !redo.HasLog(r.Value) {
					return nil
				}
				if c, _ = Open(r.Form, key, r.Value, ring, sizes); c.Err() == nil {
					return nil
				}
				break
			}
			if trees[tree].verify(trees[tree].root, 0, &done); c.Err() != nil {
				break
			}
		}
		if err := losses.Check(c.Err()); !errors.Is(err, ErrStale) {
			return err
		}
		a := ring([]node.Op{{Kind: node.OpGet, Key: key}})[0]
		if a.Err != nil {
			return a.Err
		}
		if a.Result.Found && a.Result.Version == r.Version {
			return errCorrupt
		}
		if r = a.Result; r.Found && c.pages.replaced(r.Value) {
			tree, done = 0, 0
		}
	}
	return nil
}

// replaced reports whether head belongs to another collection.
func (p *pages) replaced(head []byte) bool {
	other := newPages(p.key, nil, p.sizes)
	return other.decode(head) == nil || other.id != p.id
}

// verify reads the pages below p, whose first element has the index first. It skips the elements before *done, and
// advances *done.
func (t *tree) verify(p *page, first int, done *int) {
	var refs []*ref
	var starts []int
	for i := range p.below {
		r := &p.below[i]
		if first+r.count > *done {
			refs, starts = append(refs, r), append(starts, first)
		}
		first += r.count
	}
	t.read(refs)
	for i, r := range refs {
		if r.page == nil {
			return
		}
		if t.verify(r.page, starts[i], done); r.page.level > 0 && t.pages.err != nil {
			return
		}
		*done, r.page = max(*done, starts[i]+r.count), nil
	}
}

// absentError is the ErrStale of a page that is missing or has unexpected contents, although it is not newer than the
// head.
type absentError struct{ id uint64 }

func (absentError) Error() string        { return ErrStale.Error() }
func (absentError) Is(target error) bool { return target == ErrStale }

// Losses recognizes a lost page in a collection that keeps changing. A page that an update has dropped is not in the
// next head, so a page that successive heads refer to in vain has been lost.
type Losses struct {
	last  absentError
	times int
}

// Check takes the error of reading a collection with a freshly read head. It returns an error that wraps
// node.ErrCorrupt if a page has been lost, and otherwise err.
func (l *Losses) Check(err error) error {
	var absent absentError
	if !errors.As(err, &absent) {
		return err
	}
	if absent != l.last {
		*l = Losses{last: absent}
	}
	if l.times++; l.times >= 3 {
		return errCorrupt
	}
	return err
}
