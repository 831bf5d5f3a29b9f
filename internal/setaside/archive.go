package setaside

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Media says where the stores of an Archive live. The package comment describes them.
type Media struct{ Unmerged, Pending, Conflicts, Offline, Replaced Medium }

// Archive holds the records that a server has set aside. It is safe for concurrent use.
type Archive struct {
	unmerged, pending, conflicts lazyStore
	offline, replaced            lazyStore // are not among the stores that an operator exports and discards
}

// Open returns an Archive. Even after an error, the Archive can be used and discarded.
func Open(m Media) (*Archive, error) {
	a := &Archive{
		unmerged:  lazyStore{medium: m.Unmerged},
		pending:   lazyStore{medium: m.Pending, versioned: true},
		conflicts: lazyStore{medium: m.Conflicts, versioned: true},
		offline:   lazyStore{medium: m.Offline},
		replaced:  lazyStore{medium: m.Replaced},
	}
	var errs []error
	for _, s := range append(a.stores(), &a.offline) {
		errs = append(errs, s.use(false, func(node.Store) error { return nil }))
	}
	_ = a.replaced.use(false, func(node.Store) error { return nil }) // DropReplaced removes it if it is broken.
	return a, errors.Join(errs...)
}

func (a *Archive) stores() []*lazyStore { return []*lazyStore{&a.unmerged, &a.conflicts, &a.pending} }

// Status counts the records of an Archive.
type Status struct {
	Kept      int64 // records that only an operator removes
	Conflicts int64 // the part of Kept that a replay has left
	Replaying int64 // records that the server has yet to give back
	Err       error // why the last attempt could not give all of them back
}

// Keeper sets records aside. An Archive only keeps them, and a Replayer also gives them back.
type Keeper interface {
	// Add durably copies the records in a key range of a store, and returns their number. Calls must not overlap.
	Add(ctx context.Context, from node.Store, arc ring.Arc) (added int, err error)
	// Status does not block.
	Status() Status
	// Discard deletes the records that Status.Kept counts, and returns their number.
	Discard() (int64, error)
}

// Status implements Keeper.
func (a *Archive) Status() Status {
	conflicts := a.conflicts.size()
	return Status{Kept: a.unmerged.size() + a.pending.size() + conflicts, Conflicts: conflicts}
}

// OfflineWrites returns the number of records that the peer has written offline, and has yet to replay.
func (a *Archive) OfflineWrites() int64 { return a.offline.size() }

// Add implements Keeper. It copies only values. If a key is set aside twice, the newer value stays.
func (a *Archive) Add(ctx context.Context, from node.Store, arc ring.Arc) (added int, err error) {
	return copyRange(ctx, from, arc, &a.unmerged, func(r node.Record) ([]entry, error) {
		if r.Tombstone {
			return nil, nil
		}
		return []entry{{Record: r}}, nil
	})
}

// copyRange stores the entries that convert returns for the records in a key range.
func copyRange(ctx context.Context, from node.Store, arc ring.Arc, to *lazyStore, convert func(node.Record) ([]entry, error)) (added int, err error) {
	for after := (node.Cursor{}); ctx.Err() == nil; {
		records, err := contract.StoreOf(from).ReadBatch(arc, after, batch)
		if err != nil || len(records) == 0 {
			return added, err
		}
		var entries []entry
		for _, r := range records {
			converted, err := convert(r)
			if err != nil {
				return added, err
			}
			entries, after = append(entries, converted...), node.Cursor{Place: r.Place, Key: r.Key}
		}
		if err := to.put(entries...); err != nil {
			return added, err
		}
		added += len(entries)
	}
	return added, ctx.Err()
}

// Discard implements Keeper.
func (a *Archive) Discard() (int64, error) { return a.discard(func() bool { return true }) }

func (a *Archive) discard(pendingToo func() bool) (total int64, err error) {
	for _, s := range a.stores() {
		n, err := s.removeIf(func(int64) bool { return s != &a.pending || pendingToo() })
		if err != nil {
			return total, err
		}
		total += n
	}
	return total, nil
}

// Get returns the newest value of a key, or the zero Record. A page of an unmerged collection hides those of pending
// copies, which may belong to a later head.
func (a *Archive) Get(at ring.ID, key []byte) (newest node.Record, err error) {
	for _, s := range a.stores() {
		e, err := s.newest(at, func(e *entry) bool { return e.Exists() && bytes.Equal(e.Key, key) })
		if err != nil || e.Exists() && keyspace.KindOf(key) == keyspace.Page {
			return e.Record, err
		}
		if e.Version.Newer(newest.Version) {
			newest = e.Record
		}
	}
	return newest, nil
}

// Page returns the records that follow the position, key and version of after, in ring order and from old to new. The
// zero Record precedes the first page, and an empty page follows the last. Tombstones are included.
func (a *Archive) Page(after node.Record) (records []node.Record, err error) {
	var ends []node.Record
	for _, s := range a.stores() {
		entries, err := s.page(ring.FullArc(), &entry{after, math.MaxUint32})
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			records = append(records, e.Record)
		}
		if len(entries) > 0 {
			ends = append(ends, records[len(records)-1])
		}
	}
	if after.Key != nil { // The cursor of a store without versions has skipped the whole key.
		e, err := a.unmerged.newest(after.Place, func(e *entry) bool { return compare(e.Record, after) > 0 })
		if err != nil {
			return nil, err
		}
		if e.Exists() {
			records = append(records, e.Record)
		}
	}
	slices.SortFunc(records, compare)
	records = slices.CompactFunc(records, func(a, b node.Record) bool { return compare(a, b) == 0 })
	// After the end of one store's page, that store may have records that come before those of the others.
	size := 0
	for i, r := range records {
		size += r.Size()
		if size >= batch.Bytes || slices.ContainsFunc(ends, func(end node.Record) bool { return compare(end, r) == 0 }) {
			return records[:i+1], nil
		}
	}
	return records, nil
}

func compare(a, b node.Record) int {
	return cmp.Or(a.Place.Compare(b.Place), bytes.Compare(a.Key, b.Key),
		cmp.Compare(a.Version.Time, b.Version.Time), cmp.Compare(a.Version.Origin, b.Version.Origin))
}

// Close releases the stores.
func (a *Archive) Close() error {
	return errors.Join(a.unmerged.close(), a.pending.close(), a.conflicts.close(), a.offline.close(), a.replaced.close())
}
