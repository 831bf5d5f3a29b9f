package setaside

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file decides whether the ring or the peer itself serves an operation. offline_serve.go serves it on the peer, and
// offline_replay.go gives the writes to the ring. exchange.go copies them between peers. docs/decisions/0068-working-offline.md
// has the rules and their reasons.

// probeTimeout is how long a peer that lacks a quorum for some keys waits for the owner of another key. It must leave
// most of a client's attempt for the operation itself.
const probeTimeout = 500 * time.Millisecond

// Peer is what Offline needs in addition to the Server of its Replayer.
type Peer struct {
	Copy forced.Copy
	// Do is node.Process.Do.
	Do func(ctx context.Context, op node.Op) (node.Result, error)
	// Borrow calls Offline.Lend on the peer at addr.
	Borrow func(ctx context.Context, addr string, q *forced.BorrowRequest) (forced.BorrowResponse, error)
	// Overwritten receives the manifest of a chunked value that a replayed write has replaced, and that is no conflict.
	// Its blocks are garbage. Overwritten must not block.
	Overwritten func(key, manifest []byte)
	// Report receives the result of each background replay.
	Report func(Report)
}

// Offline serves the clients of a peer, with or without a quorum. Every peer needs one, because writes may be left from
// a time when it had node.Config.WorkOffline. It is safe for concurrent use.
//
// Only the operations of users may pass through Offline. Whatever deletes data because a key seems to be missing, such as
// a garbage collector, must use the ring directly.
type Offline struct {
	Peer
	replayer *Replayer
	writes   *lazyStore
	answers  answers
	dates    dates

	blocks atomic.Uint64          // counts the offline writes of blocks
	last   atomic.Pointer[Report] // of the last background replay, or nil

	blocksBusy atomic.Bool // an exchange is adding borrowed blocks, or a replay is dropping them
}

// NewOffline returns an Offline, which replays in the background once Run is called.
func NewOffline(r *Replayer, p Peer) *Offline {
	o := &Offline{Peer: p, replayer: r, writes: &r.archive.offline}
	if entries, _ := o.writes.dated(0); len(entries) > 0 { // The replay reports a store that cannot be read.
		o.dates.written.Store(entries[len(entries)-1].Version.Time)
		o.dates.uncorrected.Store(slices.ContainsFunc(entries, func(e node.Entry) bool { return e.Expires != 0 }))
	}
	return o
}

// OfflineStatus describes the offline work of a peer.
type OfflineStatus struct {
	Active  bool     // the peer works offline
	Waiting int64    // records that it has yet to replay, including blocks, and copies from other peers
	Missing []string // the replicas that it waits for, if Active
	Err     error    // why records are left although the peer has a quorum
}

// Status does not block.
func (o *Offline) Status() OfflineStatus {
	s := OfflineStatus{Active: o.Copy.Offline(), Waiting: o.writes.size()}
	if s.Active {
		s.Missing = o.Copy.Missing()
	}
	if last := o.last.Load(); last != nil && s.Waiting > 0 && (!s.Active || errors.Is(last.Err, node.ErrCorrupt)) {
		s.Err = last.Err
	}
	return s
}

// Idle reports whether Do would only call Peer.Do. It is cheap. A peer that may soon work offline is not idle, because it
// must see the ring's last answers; see offline_answers.go.
func (o *Offline) Idle() bool { return o.writes.size() == 0 && !o.Copy.AtRisk() && !o.Copy.Offline() }

// Do is like node.Process.Do, but the peer itself serves gets and plain writes while their keys have no quorum. It then
// sets node.Result.Offline.
func (o *Offline) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if o.Idle() {
		return o.Peer.Do(ctx, op)
	}
	at, err := o.Copy.Check(&op)
	if err != nil {
		return node.Result{}, err
	}
	// The probe takes up to three round trips if another peer is awake, so it is skipped where its result is known.
	if o.Copy.Offline() && o.accepts(&op) && (o.Copy.LacksQuorum(at) || !o.available(ctx, op.Key)) {
		if r, err := o.serve(ctx, at, &op); err != errNeedsQuorum {
			return r, err
		}
	}
	waiting := o.waiting(at, op.Key)
	unreplayed := o.replayFor(ctx, &op, waiting)
	if unreplayed == nil {
		return o.doInRing(ctx, at, &op, waiting.Version)
	}
	// The key stays with this peer until its write has been replayed.
	r, err := o.serve(ctx, at, &op)
	var noQuorum *node.ClosedError
	switch {
	case err != errNeedsQuorum:
		return r, err
	case errors.As(unreplayed, &noQuorum):
		return r, noQuorum
	}
	// The cause is only quoted, because its outcome is not that of the operation.
	return r, errlike.New(node.ErrConsistency, "an offline write of this key has not been replayed yet: %v", unreplayed)
}

// waiting returns the offline write of a key, or the zero Record. A corrupt store must not keep the peer from using the
// ring, so its error is left to Status.
func (o *Offline) waiting(at ring.ID, key []byte) node.Record {
	if o.writes.broken.Load() {
		return node.Record{}
	}
	record, _ := o.stored(at, key)
	return record
}

// uploading reports whether the upload record of a user's key waits for its replay. The argument is that key, or the key of
// one of its blocks.
func (o *Offline) uploading(key []byte) bool {
	upload := keyspace.UploadOf(ownerOf(key))
	return !o.waiting(o.replayer.server.Placement().Of(upload), upload).Version.IsZero()
}

// available reports whether any of some keys has a quorum. It uses reads, because a write that fails may still take effect.
func (o *Offline) available(ctx context.Context, keys ...[]byte) bool {
	s := &o.replayer.server
	ctx, cancel := s.Runtime.WithTimeout(ctx, probeTimeout)
	defer cancel()
	gets := make([]node.Op, len(keys))
	for i, key := range keys {
		gets[i] = node.Op{Kind: node.OpGet, Key: key, Bare: true, Peek: true}
	}
	return slices.ContainsFunc(s.Ring.DoBatch(ctx, gets), func(a node.Answer) bool { return a.Err == nil })
}

var errChunked = errors.New("it is a chunked value, whose blocks go first")

// replayFor replays the offline writes that an operation must see (mutant offlineBypassed). A transaction or a program
// can touch any key of its hash tag. Chunked values are left to the background replay.
func (o *Offline) replayFor(ctx context.Context, op *node.Op, waiting node.Record) error {
	tag, tagged := o.replayer.server.Placement().TagArc(op.Key)
	kind := keyspace.KindOf(op.Key)
	awaitsUpload := kind == keyspace.User || kind == keyspace.Block && op.Kind == node.OpDelete
	switch {
	case offlineBypassed.on():
		return nil
	case isChunked(&waiting), awaitsUpload && o.uploading(op.Key):
		return errChunked
	case tagged && op.Kind >= node.OpTxn:
		return o.replayWithin(ctx, tag)
	case waiting.Version.IsZero():
		return nil
	}
	p := o.newPass(ctx)
	return cmp.Or(p.replayBatch([]entry{{Record: waiting}}), p.Err)
}

// List is like node.Store.List for a scan, whose client then reads each key. If ok is false, the scan must list the ring's
// replicas, because this peer has a quorum or no copy of the key range. The entries are then the writes that still wait,
// which the scan must add (mutant waitingUnlisted).
func (o *Offline) List(ctx context.Context, arc ring.Arc, from node.Cursor, limit int) (entries []node.Entry, ok bool, err error) {
	s := o.Status()
	if !s.Active && s.Waiting > 0 && s.Err == nil {
		_ = o.replayWithin(ctx, arc) // Writes that the ring refuses must not block its listings.
	}
	if !s.Active && (s.Waiting == 0 || o.writes.broken.Load() || waitingUnlisted.on()) {
		return nil, false, nil
	}
	// A replay moves records from the first store to the second, so this order misses none.
	err = o.writes.share(false, func(store node.Store) (err error) {
		entries, err = store.List(arc, from, limit)
		return err
	})
	if !s.Active {
		return entries, false, nil // see waiting
	}
	copied, copyErr := o.Copy.List(arc, from, limit)
	if errors.Is(copyErr, forced.ErrNoCopy) {
		return entries, false, nil
	}
	if err := cmp.Or(err, copyErr); err != nil {
		return nil, false, err
	}
	return mergePages(arc, entries, copied, limit), true, nil
}

// mergePages returns the first keys of two pages that have the same start and limit, each with its newest version.
func mergePages(arc ring.Arc, a, b []node.Entry, limit int) []node.Entry {
	first := arc.After.Next()
	all := slices.Concat(a, b)
	slices.SortFunc(all, func(x, y node.Entry) int {
		return cmp.Or(ring.Distance(first, x.Place).Compare(ring.Distance(first, y.Place)), slices.Compare(x.Key, y.Key),
			cmp.Compare(y.Version.Time, x.Version.Time), cmp.Compare(y.Version.Origin, x.Version.Origin))
	})
	all = slices.CompactFunc(all, func(x, y node.Entry) bool { return slices.Equal(x.Key, y.Key) })
	return all[:min(len(all), limit)]
}

func pointAt(at ring.ID) ring.Arc { return ring.Arc{After: at.Prev(), Through: at} }
