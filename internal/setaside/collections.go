package setaside

import (
	"bytes"
	"cmp"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Both sides of a fork reuse the keys of a large collection's pages, so merging its records one by one would mix two
// collections. A collection is therefore read from one copy, and written to new pages.
//
// A replica that has missed a write may have a head without its pages. Such a collection is torn. The owner of that
// write had all pages, so an intact copy exists on some disk.

// errTorn means that the copy lacks pages of a collection. The head stays pending until the ring has its write.
var errTorn = errors.New("the collection is incomplete")

func paged(r *node.Record) bool {
	_, ok := r.Pages()
	return ok && r.Exists() && !r.Manifest
}

// scattered reports whether a record belongs to a collection whose pages lie in other key ranges than its head. No copy
// holds such a collection whole, so its records are only kept.
func (p *pass) scattered(r *node.Record) bool {
	ofCollection := paged(r) || keyspace.KindOf(r.Key) == keyspace.Page
	return ofCollection && (p.server.Placement() != ring.BySlot || collection.Scattered(r))
}

// replayCollection returns nil once the entry, which is a head, is no longer needed.
func (p *pass) replayCollection(e *entry) error {
	inspected := p.inspect([][]byte{e.Key}, false)[0]
	if inspected.Err != nil {
		return inspected.Err
	}
	current := &inspected.Record
	sameWrite := forced.SameWrite(current.Version, e.Version)
	if e.Version.Newer(current.Version) && !sameWrite {
		return p.rebuild(e.Record, p.pagesOf(e), current)
	}
	// A new TTL changes the version, but not the head.
	if paged(current) && (sameWrite || bytes.Equal(current.Value, e.Value)) {
		head := *current
		head.Value = e.Value
		return p.heal(head, p.pagesOf(e), current)
	}
	// After a new TTL, the owner no longer suspects a torn collection, and accepts updates of its other pages.
	ours, _ := e.Pages()
	if theirs, _ := current.Pages(); paged(current) && theirs == ours {
		switch err := p.heal(*current, newestOf(p.do, p.pagesOf(e)), current); {
		case err == nil && updates(current, &e.Record):
			return nil
		case err != nil && err != errTorn:
			return err
		}
	}
	if !p.conflicts(&e.Record, current) || losersDropped.on() {
		return nil
	}
	return p.keepCollection(&e.Record, p.pagesOf(e))
}

// updates reports whether a head results from updates of the collection in another head. If it is also intact, which the
// caller must check, it lacks only the elements that clients have removed, so the older head is no conflict (mutant
// updatedKept). A delete or a new collection shows nothing of the kind, because it also succeeds on a torn one.
func updates(newer, older *node.Record) bool {
	ours, _ := newer.Pages()
	theirs, _ := older.Pages()
	return paged(newer) && paged(older) && ours == theirs && forced.Succeeds(newer, older.Version) && !updatedKept.on()
}

// heal rebuilds the ring's collection if it is torn.
func (p *pass) heal(head node.Record, pages collection.Ring, current *node.Record) error {
	if tornKept.on() {
		return nil
	}
	if err := p.verify(current); !errors.Is(err, node.ErrCorrupt) {
		return err
	}
	return p.rebuild(head, pages, current)
}

// newestOf reads each page from the source with the newer version. The head's checksums reveal a wrong choice.
func newestOf(a, b collection.Ring) collection.Ring {
	return func(gets []node.Op) []node.Answer {
		answers := a(gets)
		for i, other := range b(gets) {
			if answers[i].Err == nil && (other.Err != nil || other.Result.Version.Newer(answers[i].Result.Version)) {
				answers[i] = other
			}
		}
		return answers
	}
}

// verify reads all pages of a collection in the ring.
func (p *pass) verify(head *node.Record) error {
	return collection.Verify(p.do, head.Key, node.Result{Found: true, Form: head.Form, Value: head.Value, Version: head.Version})
}

// rebuild replaces the ring's record with a copy of a collection.
func (p *pass) rebuild(head node.Record, pages collection.Ring, current *node.Record) (err error) {
	if err := verifyCopy(&head, pages); err != nil {
		return err
	}
	if p.conflicts(current, &head) && !updates(&head, current) && !displacedDropped.on() {
		if err := p.keepDisplaced(current); err != nil {
			return err
		}
	}
	if !pagesReused.on() {
		head.Value, err = p.build(&head, pages)
	}
	if err != nil {
		return err
	}
	// Replicas compare only versions, so one that has the old head would keep it if the version stayed exactly the same.
	source := head.Version
	head.Version = forced.Rewritten(source, p.server.Runtime.Uint64())
	if err := p.replay(forced.Offer{Record: head, Replaces: current.Version})[0]; err != nil {
		p.freeUnlessStored(&head, current.Version)
		return err
	}
	delete(p.built, source)
	collection.CommitBuilt(head.Form, head.Key, head.Value, p.do, p.server.Sizes)
	p.Restored++
	return p.verify(&head) // Another forced election may have come between the pages and the head.
}

// built is a collection whose pages are in the ring, and whose head the owner has not accepted yet.
type built struct {
	head  []byte
	until time.Time // well before a sweep may delete the pages
}

// build writes the pages of a collection to the ring, and returns their head. If the owner keeps refusing that head, as
// it does while its version is in the future, new pages for each attempt would fill the stores.
func (p *pass) build(head *node.Record, pages collection.Ring) ([]byte, error) {
	now := p.server.Runtime.Now().Round(0) // the monotonic clock stops while a laptop sleeps
	if b, ok := p.built[head.Version]; ok && now.Before(b.until) {
		if err := collection.VerifyHead(p.do, head.Form, head.Key, b.head); !errors.Is(err, node.ErrCorrupt) {
			return b.head, err
		}
	}
	value, err := collection.Copy(head.Form, head.Key, head.Value, pages, p.do, p.server.Sizes)
	if err == nil {
		p.built[head.Version] = built{value, now.Add(collection.AbandonedAfter / 2)}
	}
	return value, err
}

// freeUnlessStored frees the pages of a head whose replay has failed, if another peer has stored its own head instead.
// In all other cases an attempt may have taken effect, and the owner's sweep decides.
func (p *pass) freeUnlessStored(head *node.Record, expected node.Version) {
	now := p.inspect([][]byte{head.Key}, false)[0]
	ours, _ := head.Pages()
	theirs, isHead := now.Pages()
	if now.Err == nil && now.Version != expected && isHead && theirs != ours && forced.SameWrite(now.Version, head.Version) {
		_ = collection.Free(head.Key, head.Value, p.do) // The sweep also finds what this leaves.
	}
}

func verifyCopy(head *node.Record, pages collection.Ring) error {
	err := collection.VerifyHead(pages, head.Form, head.Key, head.Value)
	if errors.Is(err, node.ErrCorrupt) {
		return errTorn
	}
	return err
}

// keepDisplaced stores a value of the ring as a conflict. A torn collection cannot be read, and the disk with its
// intact copy keeps that instead. If it only looks torn because it is changing, the replay fails.
func (p *pass) keepDisplaced(current *node.Record) error {
	if !paged(current) {
		p.Conflicts++
		return p.archive.conflicts.put(entry{Record: *current})
	}
	err := p.keepCollection(current, p.do)
	if err == errTorn && !tornUnconfirmed.on() {
		err = p.keepCollection(current, p.pagesAtOwner(current))
	}
	if err == errTorn {
		return nil
	}
	return err
}

// pagesAtOwner returns a collection.Ring that reads pages together with their head, at its owner. While the two sides
// of a fork merge, the abandoned replicas may still answer ordinary reads. Their pages make an intact collection look
// torn (mutant tornUnconfirmed).
func (p *pass) pagesAtOwner(head *node.Record) collection.Ring {
	return func(gets []node.Op) []node.Answer {
		keys := [][]byte{head.Key}
		for _, op := range gets {
			keys = append(keys, op.Key)
		}
		found := p.inspect(keys, false)
		failed := found[0].Err
		if failed == nil && found[0].Version != head.Version {
			failed = errChanged
		}
		answers := make([]node.Answer, len(gets))
		for i, page := range found[1:] {
			result := node.Result{Found: page.Exists(), Value: page.Value, Version: page.Version}
			answers[i] = node.Answer{Index: i, Result: result, Err: cmp.Or(failed, page.Err)}
		}
		return answers
	}
}

// keepCollection stores a collection as a conflict.
func (p *pass) keepCollection(head *node.Record, pages collection.Ring) error {
	conflicts := &p.archive.conflicts
	kept, err := conflicts.newest(head.Place, func(e *entry) bool { return forced.SameWrite(e.Version, head.Version) })
	if err != nil || kept.Exists() {
		return err
	}
	if err := verifyCopy(head, pages); err != nil {
		return err
	}
	kept.Record = *head
	kept.Value, err = collection.Copy(head.Form, head.Key, head.Value, pages, p.conflictPages, p.server.Sizes)
	if err != nil {
		return err
	}
	p.Conflicts++
	return conflicts.put(kept)
}

// pagesOf returns a collection.Ring that reads the pages in the copy of an entry.
func (p *pass) pagesOf(head *entry) collection.Ring {
	return func(gets []node.Op) []node.Answer {
		answers := make([]node.Answer, len(gets))
		for i, op := range gets {
			page, err := p.archive.pending.newest(p.server.Placement().Of(op.Key), func(e *entry) bool {
				return e.copy == head.copy || copiesMerged.on()
			})
			answers[i] = node.Answer{Index: i, Result: node.Result{Found: page.Exists(), Value: page.Value, Version: page.Version}, Err: err}
		}
		return answers
	}
}

// conflictPages is a collection.Ring that creates and deletes the new pages of a conflict.
func (p *pass) conflictPages(ops []node.Op) []node.Answer {
	written := node.Version{Time: 1} // such a page never changes
	var puts, deletes []entry
	for _, op := range ops {
		page := entry{Record: node.Record{Place: p.server.Placement().Of(op.Key), Key: op.Key, Value: op.Value, Version: written}}
		switch op.Kind {
		case node.OpPut:
			puts = append(puts, page)
		case node.OpDelete:
			deletes = append(deletes, page)
		}
	}
	err := errors.Join(p.archive.conflicts.put(puts...), p.archive.conflicts.drop(deletes...))
	answers := make([]node.Answer, len(ops))
	for i := range answers {
		answers[i] = node.Answer{Index: i, Result: node.Result{Version: written}, Err: err}
	}
	return answers
}
