package reconcile

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/errlike"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Comparison compares the records that this process and a peer have in an arc, and makes them equal in one of several
// ways. It compares digests, follows differences down a fixed tree over the circle, compares hashes of keys and
// versions where few records are left, and moves the records in which the two sides differ. An arc without
// differences costs one small message each way. It keeps no state on either side and can be started over at any time.
type Comparison struct {
	Replica   *replica.Replica
	Peer      kv.Member
	By        kv.Ballot // the ballot of the owner or proposer that needs the comparison
	Direction Direction
	// Linked selects the records that TakeLinked replaces, and that TakeNewer skips. It is nil unless a ring is being
	// restored.
	Linked func(*kv.Record) bool

	Hurry       bool        // an election, or a new ring, waits for it: no rests
	Urgent      func() bool // asked before each rest whether there are to be none any more; may be nil
	Sent        int
	Received    int
	averageSize int           // size of a record, on average, in the last batch that was fetched
	roundTrip   time.Duration // duration of the quickest call to the peer: no more of a call than that goes by on the way
	Progress    *Progress     // of the repair that this is a part of; may be nil

	// Records that are known to differ, and wait to become a batch.
	extra   []kv.Entry   // here, and not at the peer in this version
	unnamed []kv.Unnamed // at the peer, and not here
	hashes  int          // how many unnamed has
	sends   []difference
	fetches []difference
}

// Direction is what happens to a record in which the two sides differ.
type Direction uint8

const (
	Level      Direction = iota // the newer record goes to the side that lacks it; both sides have records of one ballot
	TakeAll                     // this process gets all records of the peer, and loses those that the peer lacks
	TakeNewer                   // this process gets the records that are newer at the peer
	GiveAll                     // the peer gets all records of this process, and loses those that this process lacks
	TakeLinked                  // like TakeAll for linked records, and like TakeNewer for all others
)

// difference is a key of which the two sides have different versions, zero for no record.
type difference struct {
	place        ring.ID
	key          []byte
	ours, theirs kv.Version
}

func (r *Comparison) Ref() ring.Ref { return ring.Ref{Addr: r.Peer.Addr} }

// Perform compares an arc, and moves the records that differ.
func (r *Comparison) Perform(ctx context.Context, arc ring.Arc) (err error) {
	defer r.Progress.compared()
	r.Replica.Compares.Add(1<<32 + 1)
	defer r.Replica.Compares.Add(math.MaxUint64) // one less
	if err = r.run(ctx, arc); err != nil {
		err = fmt.Errorf("synchronize key range %v with %v: %w", arc, r.Peer.Addr, err)
	}
	return err
}

func (r *Comparison) run(ctx context.Context, arc ring.Arc) error {
	began := r.Replica.Runtime.Now()
	theirs, err := r.Replica.CallDigest(ctx, r.Ref(), []ring.Arc{arc})
	if err != nil {
		return err
	}
	r.roundTrip = r.Replica.Runtime.Now().Sub(began)
	if len(theirs) != 1 {
		return errlike.New(kv.ErrInvalid, "the replica returned %d digests for one key range", len(theirs))
	}
	ours, err := r.Replica.Store.Digest([]ring.Arc{arc})
	if err != nil {
		return err
	}
	us, them := ours[0], theirs[0]
	r.Progress.expect(max(us.Count, them.Count) - min(us.Count, them.Count))
	nothingToTake := them.Count == 0 && r.Direction == TakeNewer
	if us == them || nothingToTake {
		return nil
	}
	mostDiffer := us.Count/4 > them.Count || them.Count/4 > us.Count || us.Count == 0 || them.Count == 0
	if mostDiffer {
		return r.compareLists(ctx, arc) // Hashes would save nothing.
	}
	open := []ring.Arc{arc}
	// Each turn settles arcs or replaces them with their parts, of which there are no more than 80 levels.
	for len(open) > 0 {
		k := min(len(open), kv.OutlineArcs)
		batch := slices.Clone(open[len(open)-k:])
		if open, err = r.compare(ctx, batch, open[:len(open)-k]); err != nil {
			return err
		}
	}
	return r.moveNamed(ctx)
}

// compare notes the records that differ in arcs with few records. Of the other arcs it appends the parts that differ
// to open.
func (r *Comparison) compare(ctx context.Context, arcs, open []ring.Arc) ([]ring.Arc, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	detail := replica.DetailFor(len(arcs))
	theirs, err := r.Replica.CallOutline(ctx, r.Ref(), arcs, detail)
	if err != nil {
		return nil, err
	}
	if len(theirs) != len(arcs) {
		return nil, errlike.New(kv.ErrInvalid, "the replica was asked for the hashes of %d key ranges, but returned them for %d", len(arcs), len(theirs))
	}
	var parts []ring.Arc
	var hashes []uint64
	for i, arc := range arcs {
		if !theirs[i].Split {
			if err := r.match(arc, theirs[i].Hashes); err != nil {
				return nil, err
			}
			continue
		}
		split := arc.Split(detail.Bits)
		if len(split) != len(theirs[i].Hashes) || len(split) == 1 { // no store has many records at one identifier
			return nil, errlike.New(kv.ErrInvalid, "the replica returned %d hashes for %d subranges of %v", len(theirs[i].Hashes), len(split), arc)
		}
		parts = append(parts, split...)
		hashes = append(hashes, theirs[i].Hashes...)
	}
	ours, err := r.Replica.Store.Digest(parts)
	if err != nil {
		return nil, err
	}
	for i, part := range parts {
		if ours[i].Hash != hashes[i] {
			open = append(open, part)
		}
	}
	return open, r.moveListed(ctx)
}

// match notes the records that differ in an arc, given the hashes of the peer's records there.
func (r *Comparison) match(arc ring.Arc, theirs []uint64) error {
	theirs = slices.Sorted(slices.Values(theirs))
	met := make([]bool, len(theirs))
	ours := pager{limit: r.Replica.Config.BatchRecords, page: func(from kv.Cursor, limit int) ([]kv.Entry, error) {
		return r.Replica.Store.List(arc, from, limit)
	}}
	for {
		if ok := ours.fill(); !ok || ours.done() {
			break
		}
		e := ours.pop()
		if i, ok := slices.BinarySearch(theirs, e.Hash); ok {
			met[i] = true
		} else {
			r.extra = append(r.extra, e)
		}
	}
	var unknown []uint64
	for i, h := range theirs {
		if !met[i] {
			unknown = append(unknown, h)
		}
	}
	if len(unknown) > 0 {
		r.unnamed = append(r.unnamed, kv.Unnamed{Arc: arc, Hashes: unknown})
		r.hashes += len(unknown)
	}
	return ours.err
}

// moveListed is moveNamed as soon as there is enough for a batch.
func (r *Comparison) moveListed(ctx context.Context) error {
	if len(r.extra)+r.hashes < r.Replica.Config.BatchRecords {
		return nil
	}
	return r.moveNamed(ctx)
}

// moveNamed asks the peer for the keys behind the hashes in unnamed, and moves all records that differ.
func (r *Comparison) moveNamed(ctx context.Context) error {
	theirs := make(map[string]kv.Version)
	here := make(map[string]bool, len(r.extra))
	for _, e := range r.extra {
		here[string(e.Key)] = true
	}
	for len(r.unnamed) > 0 {
		n := firstHashes(r.unnamed)
		named, err := r.Replica.CallName(ctx, r.Ref(), r.unnamed[:n])
		if err != nil {
			return err
		}
		r.unnamed = r.unnamed[n:]
		for _, e := range named {
			theirs[string(e.Key)] = e.Version
			if here[string(e.Key)] {
				continue
			}
			have, err := r.Replica.Store.VersionAt(e.Place, e.Key)
			if err != nil {
				return err
			}
			r.addDifference(difference{e.Place, e.Key, have, e.Version})
		}
	}
	for _, e := range r.extra {
		r.addDifference(difference{e.Place, e.Key, e.Version, theirs[string(e.Key)]})
	}
	r.unnamed, r.hashes, r.extra = nil, 0, r.extra[:0]
	r.Progress.expect(uint64(len(r.sends) + len(r.fetches)))
	return r.transfer(ctx, 1)
}

// addDifference decides by Way whether a record that differs is sent, fetched or left as it is.
func (r *Comparison) addDifference(d difference) {
	newer := d.theirs.Newer(d.ours)
	switch {
	case d.ours == d.theirs:
	case r.Direction == GiveAll, r.Direction == Level && !newer:
		r.sends = append(r.sends, d)
	case r.Direction == TakeAll, newer:
		r.fetches = append(r.fetches, d)
	case r.Direction == TakeLinked:
		linked := r.linkedHere(d)
		if linked {
			r.fetches = append(r.fetches, d)
		}
	}
}

// firstHashes returns how many elements of unnamed fit into a call, at least one.
func firstHashes(unnamed []kv.Unnamed) int {
	hashes := 0
	for n, u := range unnamed {
		hashes += len(u.Hashes)
		if n > 0 && (hashes > kv.OutlineHashes || n == kv.OutlineArcs) {
			return n
		}
	}
	return len(unnamed)
}
