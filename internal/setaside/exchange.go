package setaside

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A peer that works offline copies the newer records of every peer that it reaches into its offline store (mutant
// exchangeNever). It only pulls, so the lender's stores do not change, and an interrupted exchange needs no recovery. The
// copies reach the ring through the replay, like the peer's own writes.
//
// A copy of another peer's waiting write is treated like such a write; see leavesToSource for the one exception. A copy of
// a replica's record is not, because it may be outdated or may never have been committed:
//
//   - It never becomes a conflict, which is up to its source (mutant borrowedKept).
//   - It is replayed only after a forced election. Until then, the ring has every acknowledged write, and a newer record
//     belongs to a write that has failed (mutant borrowedReplayed).
//   - If it replaces a waiting write, it is replayed in any case. The ring could otherwise keep a version that is older
//     than that write (mutant owedDropped).

// The copy of a replica's record has one of these values as its request ID, which only its own retries would need.
var (
	borrowed = node.RequestID([]byte("borrowed record "))
	owed     = node.RequestID([]byte("borrowed, owed  "))
)

func isBorrowed(r *node.Record) bool { return r.Request == borrowed || r.Request == owed }

// leavesToSource reports whether an entry of the offline store is a copy that is not kept although it has lost. The copy of
// a waiting write is kept unless the winner may have overwritten it long ago. Its author then either still has it, and
// keeps it, or has seen the ring take it (mutant staleCopyKept).
func (o *Offline) leavesToSource(loser, winner *node.Record) bool {
	if isBorrowed(loser) {
		return !borrowedKept.on()
	}
	copied := forced.IsOffline(loser.Version) && loser.Version.Origin != o.Copy.Origin()
	return copied && (forced.MayHaveForgotten(winner, loser.Version) || copyLoserDropped.on()) && !staleCopyKept.on()
}

const (
	exchangeInterval = 5 * time.Second
	// reachTimeout limits the first call to a peer, which is often asleep. The others have borrowTimeout.
	reachTimeout  = 3 * time.Second
	borrowTimeout = 20 * time.Second
	// listedRecords is the number of records up to which a key range is listed instead of split.
	listedRecords = 128
	// lentBytes limits the records in a response, unless there is only one.
	lentBytes = 1 << 20
)

// layers calls f with each store from which the peer serves. The argument suffix is the length of what follows its keys.
func (o *Offline) layers(f func(store forced.Lister, suffix int) error) error {
	return cmp.Or(
		o.writes.share(false, func(store node.Store) error { return f(store, 0) }),
		o.replayer.archive.pending.share(false, func(store node.Store) error { return f(store, suffixBytes) }),
		o.replayer.archive.replaced.share(false, func(store node.Store) error { return f(store, 0) }),
		f(o.Copy.Records(), 0))
}

// digest summarizes all those stores together.
func (o *Offline) digest(arcs []ring.Arc) ([]node.Summary, error) {
	sums := make([]node.Summary, len(arcs))
	return sums, o.layers(func(store forced.Lister, _ int) error {
		layer, err := store.Digest(arcs)
		for i, s := range layer {
			sums[i] = node.Summary{Count: sums[i].Count + s.Count, Hash: sums[i].Hash + s.Hash}
		}
		return err
	})
}

// Lend answers another peer. It works with or without a quorum, and outside the ring.
func (o *Offline) Lend(q *forced.BorrowRequest) (a forced.BorrowResponse, err error) {
	switch {
	case o.replayer.server.Placement() == ring.Unplaced:
		return a, node.ErrNotReady
	case len(q.Keys) > 0:
		return o.lendRecords(q.Keys), nil
	case !q.List:
		a.Summaries, err = o.digest(q.Arc.Split(forced.BorrowBits))
		return a, err
	}
	err = o.layers(func(store forced.Lister, suffix int) error {
		// A longer list means that the summary has changed, so the caller will ask again.
		entries, err := store.List(q.Arc, node.Cursor{}, listedRecords)
		for _, e := range entries {
			a.Entries = append(a.Entries, node.Entry{Key: e.Key[:len(e.Key)-suffix], Version: e.Version})
		}
		return err
	})
	return a, err
}

func (o *Offline) lendRecords(keys [][]byte) (a forced.BorrowResponse) {
	size := 0
	for _, key := range keys {
		at := o.replayer.server.Placement().Of(key)
		record, own, err := o.newest(at, key)
		record.Place, record.Key = at, key
		if !unreadableLent.on() {
			record = o.shown(record, own) // The newest version of a chunked value may lack blocks.
		}
		if size += record.Size(); size > lentBytes && a.Answered > 0 {
			break
		}
		a.Answered++
		if record.Version != own.Version || isBorrowed(&own) {
			record.Request = borrowed
		}
		record.Receipts = ""
		switch {
		case err != nil, record.Version.IsZero(), !o.exchanges(&record):
		case keyspace.KindOf(key) != keyspace.Block && o.confirm(&record) != nil:
			a.Withheld = true
		default:
			a.Records = append(a.Records, record)
		}
	}
	return a
}

// exchanges reports whether a record is of a kind that a peer serves offline.
func (o *Offline) exchanges(r *node.Record) bool {
	kind := keyspace.KindOf(r.Key)
	readable := !r.Manifest || keyspace.BlocksOf(ring.Hash(r.Key), r.Value) != ""
	return kind == keyspace.Block || kind == keyspace.User && (r.Form == node.Plain || r.Tombstone) && readable && !o.replayer.server.Ring.Cached(r)
}

// compared holds the summaries of the key ranges in which a lender had nothing newer. The peers' replicas keep differing
// until they have a quorum, so each exchange would otherwise list those ranges again.
type compared map[lenderArc][2]node.Summary

type lenderArc struct {
	addr string
	arc  ring.Arc
}

// exchangeInTime runs exchange while the peer works offline, until ctx ends.
func (o *Offline) exchangeInTime(ctx context.Context) {
	seen := make(compared)
	for pause := poll; o.replayer.server.Runtime.Sleep(ctx, pause) == nil; {
		if pause = poll; !o.Copy.Offline() {
			clear(seen)
			continue
		}
		o.exchange(ctx, seen)
		pause = exchangeInterval
	}
}

// exchange copies the newer records of all peers that respond.
func (o *Offline) exchange(ctx context.Context, seen compared) {
	rt, addrs := o.replayer.server.Runtime, o.Copy.Others()
	if len(addrs) == 0 || exchangeNever.on() {
		return
	}
	roots := make([]forced.BorrowResponse, len(addrs))
	reach, cancel := rt.WithTimeout(ctx, reachTimeout)
	defer cancel()
	rt.Gather(len(addrs), func(i int) (err error) {
		roots[i], err = o.Borrow(reach, addrs[i], &forced.BorrowRequest{Arc: ring.FullArc()})
		return err
	}, nil, func(int, error) (enough bool) { return false })
	for i, addr := range addrs {
		if len(roots[i].Summaries) == 0 { // The peer is away, or runs an earlier release.
			continue
		}
		b := &borrowing{Offline: o, ctx: ctx, addr: addr, seen: seen}
		if err := b.compare(ring.FullArc(), roots[i].Summaries); err != nil && err != errReconnected {
			o.Report(Report{Conflicts: b.conflicts, Err: fmt.Errorf("copy the writes of %s: %w", addr, err)})
		} else if b.conflicts > 0 {
			o.Report(Report{Conflicts: b.conflicts})
		}
	}
}

// borrowing is one exchange with one lender.
type borrowing struct {
	*Offline
	ctx  context.Context
	addr string
	seen compared

	postponed int // the records that need another exchange
	conflicts int
}

var (
	errReconnected = errors.New("the peer has a quorum again")
	errMalformed   = fmt.Errorf("%w: the response does not match the request", node.ErrInvalid)
)

func (b *borrowing) ask(q *forced.BorrowRequest) (forced.BorrowResponse, error) {
	if !b.Copy.Offline() { // The ring refills the replica.
		return forced.BorrowResponse{}, errReconnected
	}
	ctx, cancel := b.replayer.server.Runtime.WithTimeout(b.ctx, borrowTimeout)
	defer cancel()
	return b.Borrow(ctx, b.addr, q)
}

// compare descends into the parts of a key range whose summaries differ.
func (b *borrowing) compare(arc ring.Arc, theirs []node.Summary) error {
	parts := arc.Split(forced.BorrowBits)
	ours, err := b.digest(parts)
	if err != nil {
		return err
	}
	if len(theirs) != len(parts) {
		return errMalformed
	}
	for i, part := range parts {
		id, both, postponed := lenderArc{b.addr, part}, [2]node.Summary{ours[i], theirs[i]}, b.postponed
		if theirs[i].Count == 0 || theirs[i] == ours[i] || b.seen[id] == both || !b.Copy.Covers(part) {
			continue
		}
		list := theirs[i].Count <= listedRecords || len(parts) == 1
		a, err := b.ask(&forced.BorrowRequest{Arc: part, List: list})
		switch {
		case err != nil:
		case list:
			err = b.copyNewer(a.Entries)
		default:
			err = b.compare(part, a.Summaries)
		}
		if err != nil {
			return err
		}
		if b.postponed == postponed {
			b.seen[id] = both
		}
	}
	return nil
}

// copyNewer fetches the users' keys for which the lender has listed a newer version. Blocks follow their manifests.
func (b *borrowing) copyNewer(entries []node.Entry) error {
	var keys [][]byte
	asked := make(map[string]bool)
	for _, e := range entries {
		at := b.replayer.server.Placement().Of(e.Key)
		if keyspace.KindOf(e.Key) != keyspace.User || asked[string(e.Key)] || !b.Copy.Covers(pointAt(at)) {
			continue
		}
		if have, _ := b.durable(at, e.Key); e.Version.Newer(have) {
			keys, asked[string(e.Key)] = append(keys, e.Key), true
		}
	}
	return b.fetch(keys, b.adopt)
}

// durable returns the newest readable version of a key on this peer's disk, and its entry in the offline store.
func (b *borrowing) durable(at ring.ID, key []byte) (newest node.Version, own node.Record) {
	own = b.waiting(at, key)
	copied, _ := b.copied(at, key) // Another peer's record may replace a corrupt one.
	if copied = b.readable(copied); copied.Version.Newer(own.Version) {
		return copied.Version, own
	}
	return own.Version, own
}

// fetch passes the lender's records of some keys to take.
func (b *borrowing) fetch(keys [][]byte, take func([]node.Record) error) error {
	for len(keys) > 0 {
		a, err := b.ask(&forced.BorrowRequest{Keys: keys})
		if err != nil {
			return err
		}
		if a.Answered < 1 || a.Answered > len(keys) {
			return errMalformed
		}
		if a.Withheld {
			b.postponed++
		}
		for i := range a.Records {
			r := &a.Records[i]
			r.Key, r.Value, r.Place = bytes.Clone(r.Key), bytes.Clone(r.Value), b.replayer.server.Placement().Of(r.Key)
		}
		if err := take(a.Records); err != nil {
			return err
		}
		keys = keys[a.Answered:]
	}
	return nil
}

// adopt stores the records that are newer than this peer's. A waiting write that loses is kept first (mutant
// exchangeLoserDropped).
func (b *borrowing) adopt(records []node.Record) error {
	for !b.blocksBusy.CompareAndSwap(false, true) {
		if err := b.replayer.server.Runtime.Sleep(b.ctx, poll); err != nil {
			return err
		}
	}
	defer b.blocksBusy.Store(false)
	var winners []node.Record
	var expected []node.Version
	for _, r := range records {
		if b.confirm(&r) != nil { // The two peers have yet to agree on the time.
			b.postponed++
			continue
		}
		if err := b.copyBlocks(&r); err == errBlockMissing {
			b.postponed++
			continue
		} else if err != nil {
			return err
		}
		have, own := b.durable(r.Place, r.Key)
		if !r.Version.Newer(have) {
			continue
		}
		if isBorrowed(&r) && !own.Version.IsZero() && own.Request != borrowed && !owedDropped.on() {
			r.Request = owed
		}
		if b.newPass(b.ctx).conflicts(&own, &r) && !b.leavesToSource(&own, &r) && !exchangeLoserDropped.on() {
			if err := b.keep(&own); err != nil {
				return err
			}
			b.conflicts++
		}
		winners, expected = append(winners, r), append(expected, own.Version)
	}
	if len(winners) == 0 {
		return nil
	}
	return b.writes.use(true, func(store node.Store) error {
		_, err := store.Replace(winners, expected) // If a client has been faster, the summary has changed too.
		return err
	})
}
